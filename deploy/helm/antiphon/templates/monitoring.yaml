{{- $name := include "antiphon.fullname" . -}}
{{- with .Values.metrics }}
{{- if .serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "antiphon.labels" $ | nindent 4 }}
    {{- with .serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "antiphon.selector" $ | nindent 6 }}
      antiphon/metrics: "true"
  endpoints:
    - port: http
      path: /metrics
      honorLabels: true
      interval: {{ .serviceMonitor.interval }}
{{- end }}
{{- if .prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "antiphon.labels" $ | nindent 4 }}
    {{- with .prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $.Files.Get "files/antiphon.rules.yaml" | nindent 2 }}
{{- end }}
{{- if .dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "antiphon.labels" $ | nindent 4 }}
    {{- with .dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  antiphon.json: |
    {{- $.Files.Get "dashboards/antiphon.json" | nindent 4 }}
{{- end }}
{{- end }}
