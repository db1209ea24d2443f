{{- /* One file for each gateway, named like its pod. So the image needs no shell, and the files can be checked before
       anything runs. Cost: a change of `replicas` restarts all pods. Paths are relative to the file's folder. */ -}}
{{- include "antiphon.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "antiphon.fullname" . }}
  labels: {{- include "antiphon.labels" . | nindent 4 }}
data:
  {{- range $ordinal := until (int .Values.replicas) }}
  {{- $one := dict "root" $ "ordinal" $ordinal }}
  {{ include "antiphon.pod" $one }}.toml: |
    {{- include "antiphon.config" $one | nindent 4 }}
  {{- end }}
{{- if .Values.policy }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "antiphon.fullname" . }}-policy
  labels: {{- include "antiphon.labels" . | nindent 4 }}
data:
  policy.toml: |
    {{- .Values.policy | nindent 4 }}
{{- end }}
{{- if .Values.regionList.content }}
---
# A change of this ConfigMap restarts nothing: running gateways get changes of the list over their links.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "antiphon.fullname" . }}-regions
  labels: {{- include "antiphon.labels" . | nindent 4 }}
data:
  list: {{ .Values.regionList.content | toJson }}
{{- end }}
