{{/* Parts for identity.vault, with which each gateway gets its certificate from Vault. */}}

{{/* Returns "true" if gateways get their certificates from Vault. */}}
{{- define "antiphon.asksVault" -}}
{{- if .Values.identity.vault.enabled -}}
{{- if or (include "antiphon.certManager" .) .Values.certificates.existingSecret -}}
{{- fail "identity.vault cannot be combined with certManagerIssuer, vaultIssuer or certificates.existingSecret: choose one source of certificates" -}}
{{- end -}}
true
{{- end -}}
{{- end -}}

{{/* Returns the source of Vault's own CA, as part of a volume, or nothing if there is none. */}}
{{- define "antiphon.vaultCa" -}}
{{- $vault := .Values.identity.vault -}}
{{- if $vault.ca.configMap -}}
configMap:
  name: {{ $vault.ca.configMap | quote }}
  items: [{key: {{ $vault.ca.key | quote }}, path: ca.crt}]
{{- else if $vault.ca.secret -}}
secret:
  secretName: {{ $vault.ca.secret | quote }}
  items: [{key: {{ $vault.ca.key | quote }}, path: ca.crt}]
{{- else if hasPrefix "https:" $vault.address -}}
{{- fail "identity.vault.ca: an https address needs a configMap or a secret with the CA of Vault's certificate" -}}
{{- end -}}
{{- end -}}

{{/* Returns the section [identity.vault] of one gateway, as YAML, or nothing if its certificate has another source. */}}
{{- define "antiphon.vaultConfig" -}}
{{- $root := .root -}}
{{- $certificates := $root.Values.certificates -}}
{{- if include "antiphon.asksVault" $root -}}
{{- with $root.Values.identity.vault -}}
address: {{ .address | quote }}
{{- with .namespace }}
namespace: {{ . | quote }}
{{- end }}
{{- if include "antiphon.vaultCa" $root }}
ca: ../vault-ca/ca.crt
{{- end }}
auth_mount: {{ .authMount | quote }}
role_id: {{ .roleId | quote }}
secret_id_file: ../vault/secret-id
mount: {{ .mount | quote }}
role: {{ .role | quote }}
key_type: {{ .keyType | default (ternary "ecdsa-p256" "rsa-2048" (not $root.Values.peers)) }}
{{- with .ttl }}
ttl: {{ . | quote }}
{{- end }}
{{- end }}
{{- $hasUri := eq (include "antiphon.hasUri" $root) "true" }}
uri: {{ $hasUri }}
{{- with include "antiphon.commonName" . }}
common_name: {{ . | quote }}
{{- end }}
{{- /* A role signs only the names that it lists, so names are requested only if they are needed or given. */}}
{{- $names := $certificates.dnsNames -}}
{{- if or $root.Values.peers (not $hasUri) -}}
{{- $names = concat (include "antiphon.dnsNames" . | splitList "\n") $names | compact | uniq -}}
{{- end }}
dns_names: {{ toJson $names }}
{{- end -}}
{{- end -}}

{{- define "antiphon.vaultVolumes" -}}
- name: vault
  secret:
    secretName: {{ .Values.identity.vault.secret.name | quote }}
    defaultMode: 0440
    items: [{key: {{ .Values.identity.vault.secret.key | quote }}, path: secret-id}]
{{- with include "antiphon.vaultCa" . }}
- name: vault-ca
  {{- . | nindent 2 }}
{{- end }}
{{- end -}}
