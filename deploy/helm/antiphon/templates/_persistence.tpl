{{/* The volume for a gateway's state and audit log. */}}

{{/* Returns "true" if each pod gets a claim. After `--reuse-values`, the section may be missing. */}}
{{- define "antiphon.persists" -}}
{{- if (.Values.persistence).enabled -}}
{{- if include "antiphon.userMounts" (dict "root" . "path" "/var/lib/antiphon") -}}
{{- fail "persistence.enabled cannot be combined with extraVolumeMounts for /var/lib/antiphon" -}}
{{- end -}}
true
{{- end -}}
{{- end -}}

{{/* Returns "true" if the user mounts a volume at `path`. */}}
{{- define "antiphon.userMounts" -}}
{{- range .root.Values.extraVolumeMounts -}}
{{- if eq (clean .mountPath) $.path }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* Returns the template for the claims. It cannot be changed later, so it has no label with a version. */}}
{{- define "antiphon.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: state
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .Values.persistence.storageClass }}
    storageClassName: {{ ternary "" . (eq . "-") | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ .Values.persistence.size | default "2Gi" | quote }}
{{- end -}}

{{/* Returns "true" if `file` is on a volume that outlasts the pod. */}}
{{- define "antiphon.lasts" -}}
{{- $folders := list -}}
{{- if include "antiphon.persists" .root -}}
{{- $folders = list "/var/lib/antiphon" "/var/log/antiphon" -}}
{{- end -}}
{{- range $mount := .root.Values.extraVolumeMounts -}}
{{- $folders = without $folders (clean $mount.mountPath) -}}
{{- range $.root.Values.extraVolumes -}}
{{- if and (eq .name $mount.name) (not (or (hasKey . "emptyDir") (hasKey . "ephemeral"))) -}}
{{- $folders = append $folders (clean $mount.mountPath) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $lasts := "" -}}
{{- range $folders -}}
{{- if hasPrefix (printf "%s/" .) (clean $.file) }}{{ $lasts = "true" }}{{ end -}}
{{- end -}}
{{- $lasts -}}
{{- end -}}

{{/* Returns the file of the audit log if it ends with the pod. */}}
{{- define "antiphon.transientAuditLog" -}}
{{- $file := dig "audit" "file" "" .Values.config | default "" -}}
{{- if not (include "antiphon.lasts" (dict "root" . "file" $file)) }}{{ $file }}{{ end -}}
{{- end -}}

{{/* Returns "true" if the region has one gateway, whose state ends with its pod. */}}
{{- define "antiphon.losesState" -}}
{{- $running := sub (int .Values.replicas) (int .Values.stopped) -}}
{{- if and (eq $running 1) (not (include "antiphon.lasts" (dict "root" . "file" "/var/lib/antiphon/state"))) }}true{{ end -}}
{{- end -}}
