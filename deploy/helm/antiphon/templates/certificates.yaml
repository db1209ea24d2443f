{{- if include "antiphon.certManager" . }}
{{- $name := include "antiphon.fullname" . -}}
{{- $values := .Values -}}
{{- if $values.certificates.perGateway }}
{{- range $ordinal := until (int $values.replicas) }}
{{- $one := dict "root" $ "ordinal" $ordinal }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "antiphon.pod" $one }}
  labels: {{- include "antiphon.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "antiphon.secret" $one }}
  {{- include "antiphon.certificateSpec" (dict "root" $ "commonName" (include "antiphon.commonName" $one)) | nindent 2 }}
  {{- if include "antiphon.hasUri" $ }}
  uris:
    - antiphon://{{ include "antiphon.fabric" $ }}/{{ $values.region }}/{{ include "antiphon.gateway" $one }}
  {{- end }}
  dnsNames:
    {{- range splitList "\n" (include "antiphon.dnsNames" $one | trim) }}
    - {{ . | quote }}
    {{- end }}
    {{- range $values.certificates.dnsNames }}
    - {{ . | quote }}
    {{- end }}
{{- end }}
{{- else }}
---
# One certificate for all gateways of the region. Each gateway adds its name in the hello message.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-tls
  {{- $commonName := include "antiphon.commonName" (dict "root" . "ordinal" 0) }}
  {{- include "antiphon.certificateSpec" (dict "root" . "commonName" $commonName) | nindent 2 }}
  {{- if include "antiphon.hasUri" $ }}
  uris:
    - antiphon://{{ include "antiphon.fabric" $ }}/{{ $values.region }}
  {{- end }}
  dnsNames:
    {{- range include "antiphon.allDnsNames" . | fromJsonArray }}
    - {{ . | quote }}
    {{- end }}
{{- end }}
{{- end }}
{{- if .Values.vouch.issue }}
{{- $name := .Values.vouch.commonName | default (printf "%s.privileged.mcollective" .Values.region) }}
---
# The key of this certificate can command every node of the region.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "antiphon.vouchSecret" . }}
  labels: {{- include "antiphon.labels" . | nindent 4 }}
spec:
  secretName: {{ include "antiphon.vouchSecret" . }}
  commonName: {{ $name | quote }}
  dnsNames: [{{ $name | quote }}]
  {{- include "antiphon.lifetime" . | nindent 2 }}
  # Protocol v1 supports only RSA.
  privateKey: {algorithm: RSA, size: 2048, encoding: PKCS8, rotationPolicy: Always}
  usages: [client auth, digital signature]
  issuerRef: {{- include "antiphon.issuerRef" . | nindent 4 }}
{{- end }}
{{- with .Values.vaultIssuer }}
{{- if .enabled }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ include "antiphon.fullname" $ }}-vault
  labels: {{- include "antiphon.labels" $ | nindent 4 }}
spec:
  vault:
    server: {{ .server | quote }}
    path: {{ .path | quote }}
    {{- with .namespace }}
    namespace: {{ . | quote }}
    {{- end }}
    {{- if .caBundleSecret.name }}
    caBundleSecretRef:
      name: {{ .caBundleSecret.name | quote }}
      key: {{ .caBundleSecret.key | quote }}
    {{- end }}
    auth:
      appRole:
        path: {{ .appRole.path | quote }}
        roleId: {{ .appRole.roleId | quote }}
        secretRef:
          name: {{ .appRole.secret.name | quote }}
          key: {{ .appRole.secret.key | quote }}
{{- end }}
{{- end }}
