{{/* The sources of certificates: secrets, their folders, and issuers. */}}

{{/* Returns "true" if cert-manager issues the gateways' certificates. */}}
{{- define "antiphon.certManager" -}}
{{- if or .Values.certManagerIssuer .Values.vaultIssuer.enabled -}}
{{- if and .Values.certificates.existingSecret (not .Values.identity.vault.enabled) -}}
{{- fail "certificates.existingSecret cannot be combined with certManagerIssuer or vaultIssuer: choose one source of certificates" -}}
{{- end -}}
true
{{- end -}}
{{- end -}}

{{/* Returns "true" if the values determine the content of certificates, because cert-manager or Vault issues them. */}}
{{- define "antiphon.issued" -}}
{{- if or (include "antiphon.certManager" .) (include "antiphon.asksVault" .) -}}true{{- end -}}
{{- end -}}

{{/* Returns "true" if the gateways' certificates are requested with a URI. */}}
{{- define "antiphon.hasUri" -}}
{{- $given := .Values.certificates.uriSans -}}
{{- if ternary $given (not .Values.peers) (kindIs "bool" $given) -}}true{{- end -}}
{{- end -}}

{{/* Returns the secret with a gateway's certificate: its own secret, or that of all gateways. */}}
{{- define "antiphon.secret" -}}
{{- $values := .root.Values -}}
{{- if not (include "antiphon.certManager" .root) -}}
{{ $values.certificates.existingSecret }}
{{- else if $values.certificates.perGateway -}}
{{ include "antiphon.pod" . }}-tls
{{- else -}}
{{ include "antiphon.fullname" .root }}-tls
{{- end -}}
{{- end -}}

{{/* Returns the folder of a gateway's certificate, relative to the gateway's configuration. */}}
{{- define "antiphon.tlsFolder" -}}
{{- if and .root.Values.certificates.perGateway (include "antiphon.certManager" .root) -}}
../tls/{{ .ordinal }}
{{- else -}}
../tls
{{- end -}}
{{- end -}}

{{/* Returns the gateway's files for TLS, as a map. */}}
{{- define "antiphon.tls" -}}
{{- $folder := include "antiphon.tlsFolder" . -}}
{{- $trust := .root.Values.certificates.trust -}}
certificate: {{ $folder }}/tls.crt
key: {{ $folder }}/tls.key
ca: {{ if or $trust.configMap $trust.secret }}../trust/ca.crt{{ else }}{{ $folder }}/ca.crt{{ end }}
{{- if .root.Values.certificates.crl.configMap }}
crl: [../crl/crl.pem]
{{- end }}
{{- end -}}

{{/* Returns the secret of the key that vouches for callers of other regions, or nothing if there is none. */}}
{{- define "antiphon.vouchSecret" -}}
{{- $vouch := .Values.vouch -}}
{{- if or $vouch.issue $vouch.existingSecret -}}
{{- if not (dig "vouch" "callers" "" .Values.config) -}}
{{- fail "vouch: config.vouch.callers must list the callers to vouch for" -}}
{{- end -}}
{{- if and $vouch.issue $vouch.existingSecret -}}
{{- fail "vouch: set issue or existingSecret, but not both" -}}
{{- end -}}
{{- if and $vouch.issue (not (include "antiphon.certManager" .)) -}}
{{- fail "vouch.issue: needs certManagerIssuer or vaultIssuer" -}}
{{- end -}}
{{- $vouch.existingSecret | default (printf "%s-vouch" (include "antiphon.fullname" .)) -}}
{{- end -}}
{{- end -}}

{{- define "antiphon.issuerRef" -}}
{{- if .Values.vaultIssuer.enabled -}}
name: {{ include "antiphon.fullname" . }}-vault
kind: Issuer
group: cert-manager.io
{{- else -}}
name: {{ .Values.certManagerIssuer | quote }}
kind: {{ .Values.certificates.issuerKind | quote }}
group: {{ .Values.certificates.issuerGroup | quote }}
{{- end -}}
{{- end -}}

{{/* Returns the DNS names of one gateway's certificate, one a line: the hosts at which other gateways reach it. */}}
{{- define "antiphon.dnsNames" -}}
{{- $host := include "antiphon.host" . }}
{{- if and $host (not (regexMatch "^[0-9.]+$|:" $host)) }}
{{ $host }}
{{- end }}
{{- /* Another cluster may have the same name inside, and a role that is limited to a domain refuses it. */}}
{{- if not .root.Values.peers }}
{{ include "antiphon.siblingHost" . }}
{{- end }}
{{- end -}}

{{/* Returns the DNS names of all gateways' certificates, as a list in JSON. */}}
{{- define "antiphon.allDnsNames" -}}
{{- $names := list -}}
{{- range $ordinal := until (int .Values.replicas) -}}
{{- $names = concat $names (include "antiphon.dnsNames" (dict "root" $ "ordinal" $ordinal) | splitList "\n") -}}
{{- end -}}
{{- concat $names .Values.certificates.dnsNames | compact | uniq | toJson -}}
{{- end -}}

{{/* Returns the Common Name of a gateway's certificate, or nothing. */}}
{{- define "antiphon.commonName" -}}
{{- if .root.Values.certificates.commonName -}}
{{- .root.Values.certificates.commonName -}}
{{- else if .root.Values.peers -}}
{{- $host := include "antiphon.host" . -}}
{{- if gt (len $host) 64 -}}
{{- fail (printf "%s is too long for a Common Name: set certificates.commonName to a name of up to 64 characters that the issuer signs" $host) -}}
{{- end -}}
{{- $host -}}
{{- end -}}
{{- end -}}

{{/* Returns the algorithm and the size of keys. If only one of them is given, it determines the other. */}}
{{- define "antiphon.privateKey" -}}
{{- $given := .Values.certificates.privateKey -}}
{{- $algorithm := $given.algorithm | default (ternary "ECDSA" "RSA" (not .Values.peers)) -}}
{{- $size := $given.size | default (ternary 2048 256 (eq $algorithm "RSA")) | int -}}
{{- $algorithm = $given.algorithm | default (ternary "RSA" "ECDSA" (gt $size 521)) -}}
{{- if not (has $size (ternary (list 2048 3072 4096) (list 256 384) (eq $algorithm "RSA"))) -}}
{{- fail (printf "certificates.privateKey: a gateway cannot use an %s key of %d bits: remove size, or use 2048, 3072 or 4096 for RSA, and 256 or 384 for ECDSA" $algorithm $size) -}}
{{- end -}}
algorithm: {{ $algorithm }}
size: {{ $size }}
{{- end -}}

{{/* Returns the lifetime of a Certificate. renewBefore has no default, because an issuer may shorten the lifetime to
     about that time, and cert-manager would then renew each certificate at once. */}}
{{- define "antiphon.lifetime" -}}
duration: {{ .Values.certificates.duration }}
{{- with .Values.certificates.renewBefore }}
renewBefore: {{ . }}
{{- end }}
{{- end -}}

{{/* Returns the common part of the Certificates of gateways and brokers: (dict "root" $ "commonName" NAME). */}}
{{- define "antiphon.certificateSpec" -}}
{{ include "antiphon.lifetime" .root }}
privateKey:
  {{- include "antiphon.privateKey" .root | nindent 2 }}
  encoding: PKCS8
  rotationPolicy: Always
{{- with .commonName }}
commonName: {{ . | quote }}
{{- end }}
usages: [server auth, client auth, digital signature]
issuerRef: {{- include "antiphon.issuerRef" .root | nindent 2 }}
{{- end -}}
