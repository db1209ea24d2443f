{{/* A gateway's configuration: built as a map, merged with `config`, and written as TOML. */}}

{{- define "antiphon.config" -}}
{{- include "antiphon.toml" (include "antiphon.settings" . | fromJson) -}}
{{- end -}}

{{/* Returns a gateway's settings as JSON. */}}
{{- define "antiphon.settings" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $port := include "antiphon.port" . -}}
{{- $host := default "address.pending" (include "antiphon.host" .) -}}
{{- $tls := include "antiphon.tls" . | fromYaml -}}
{{- $siblings := list -}}
{{- $dial := dict -}}
{{- range $ordinal := until (int $values.replicas) -}}
{{- if ne $ordinal (int $.ordinal) -}}
{{- $one := dict "root" $root "ordinal" $ordinal -}}
{{- $place := printf "%s:%d" (include "antiphon.siblingHost" $one) (int $values.link.port) -}}
{{- $siblings = append $siblings $place -}}
{{- $_ := set $dial (include "antiphon.gateway" $one) $place -}}
{{- end -}}
{{- end -}}
{{- $seeds := concat $siblings $values.link.seeds -}}
{{- range include "antiphon.peerSeeds" $root | fromJsonArray -}}
{{- $seeds = append $seeds . | uniq -}}
{{- end -}}
{{- $link := dict
  "listen" (printf "%s:%d" $values.link.listen (int $values.link.port))
  "advertise" (printf "%s:%s" (ternary (printf "[%s]" $host) $host (and (contains ":" $host) (not (hasPrefix "[" $host)))) $port)
  "tls" $tls
  "seeds" $seeds
  "peers" $values.link.peers
  "dial" (merge (dict) $values.link.dial $dial) -}}
{{- $names := include "antiphon.identityNames" $root | fromJson -}}
{{- $config := dict
  "fabric" (include "antiphon.fabric" $root)
  "region" $values.region
  "gateway" (include "antiphon.gateway" .)
  "broker" (include "antiphon.brokerConfig" . | fromYaml)
  "link" $link
  "identity" (dict "names" $names "common_name" $values.identity.commonName)
  "transit" (dict "allow" (eq (include "antiphon.transit" $root) "true"))
  "export" (dict "collectives" $values.collectives)
  "drain" (dict "grace" $values.drainGrace)
  "http" (dict "listen" (printf "%s:%d" $values.http.listen (int $values.http.port)))
  "log" (dict "format" $values.log.format "filter" $values.log.filter) -}}
{{- if $values.separateTeams -}}
{{- $_ := set $config "separate_teams" true -}}
{{- end -}}
{{- /* No default depends on .Release.IsInstall, because that is also true when `helm template` renders an upgrade. */ -}}
{{- with $values.mayLose -}}
{{- $_ := set $config "nodes" (dict "may_lose" .) -}}
{{- end -}}
{{- if $values.peers -}}
{{- $_ := set $config.identity "unnamed" "refuse" -}}
{{- end -}}
{{- with include "antiphon.federation" $root | fromJson -}}
{{- $_ := set $config "federation" (dict "names" .) -}}
{{- end -}}
{{- with include "antiphon.vaultConfig" . -}}
{{- $_ := set $config.identity "vault" (fromYaml .) -}}
{{- end -}}
{{- if include "antiphon.vouchSecret" $root -}}
{{- $_ := set $config "vouch" (dict "certificate" "../vouch/tls.crt" "key" "../vouch/tls.key" "ca" "../vouch/ca.crt") -}}
{{- end -}}
{{- if or $values.regionList.signers $values.regionList.content -}}
{{- if not (and $values.regionList.signers $values.regionList.content) -}}
{{- fail "regionList needs both signers and content, because new pods have no stored list" -}}
{{- end -}}
{{- $_ := set $config "regions" (dict "signers" $values.regionList.signers "list" "../regions/list") -}}
{{- /* Regions that the values name are meant to be trusted beside those of the list. */ -}}
{{- if not (or $values.peers $values.identity.names (dig "identity" "names" dict $values.config)) -}}
{{- $_ := set $config.regions "unlisted" "refuse" -}}
{{- end -}}
{{- end -}}
{{- if $values.policy -}}
{{- $_ := set $config "policy" (dict "file" "../policy/policy.toml") -}}
{{- end -}}
{{- mergeOverwrite $config (deepCopy $values.config) | toJson -}}
{{- end -}}

{{/* Returns the section [broker], as YAML. */}}
{{- define "antiphon.brokerConfig" -}}
{{- $broker := .root.Values.broker -}}
{{- $auth := $broker.auth -}}
servers:
{{- if $broker.enabled }}
{{- if or $broker.servers $broker.monitors $broker.choriaRelease }}
{{- fail "broker.choriaRelease, broker.servers and broker.monitors cannot be combined with broker.enabled, which runs another broker" }}
{{- end }}
{{- range splitList "\n" (include "antiphon.brokerHosts" .root | trim) }}
  - nats://{{ . }}:4222
{{- end }}
monitors:
{{- range splitList "\n" (include "antiphon.brokerHosts" .root | trim) }}
  - http://{{ . }}:8222
{{- end }}
{{- else }}
{{- $choria := include "antiphon.choriaBroker" .root | fromYaml }}
{{ $broker.servers | default $choria.servers | toYaml | indent 2 }}
{{- with $broker.monitors | default $choria.monitors }}
monitors: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- if or $broker.enabled $broker.tls.enabled }}
tls:
{{- if $broker.tls.existingSecret }}
  certificate: ../broker-tls/tls.crt
  key: ../broker-tls/tls.key
  ca: ../broker-tls/ca.crt
{{- else }}
{{ include "antiphon.tls" . | indent 2 }}
{{- end }}
{{- end }}
{{- with $broker.replySubject }}
reply_subject: {{ . | quote }}
{{- end }}
{{- with $auth.user }}
user: {{ . | quote }}
password_file: ../broker-auth/{{ $auth.passwordKey }}
{{- end }}
{{- with $auth.tokenKey }}
token_file: ../broker-auth/{{ . }}
{{- end }}
{{- with $auth.credentialsKey }}
credentials: ../broker-auth/{{ . }}
{{- end }}
{{- with $auth.choria.tokenKey }}
choria:
  token: ../broker-auth/{{ . }}
  seed: ../broker-auth/{{ $auth.choria.seedKey }}
{{- end }}
{{- end -}}

{{/* Returns the servers and monitors of broker.choriaRelease, as YAML. The only server is the headless Service, because
     the brokers' certificates lack the names of their pods. */}}
{{- define "antiphon.choriaBroker" -}}
{{- with .Values.broker.choriaRelease -}}
{{- $name := printf "%s-broker" . -}}
servers: ["nats://{{ $name }}-ss:4222"]
monitors:
{{- /* `helm upgrade --reuse-values` from a chart without this value brings no default. */}}
{{- range until ($.Values.broker.choriaReplicas | default 3 | int) }}
  - http://{{ $name }}-{{ . }}.{{ $name }}-ss:8080
{{- end }}
{{- end -}}
{{- end -}}

{{/* Returns a map as TOML: plain values first, then a table for each map. Deeper maps are inline tables. */}}
{{- define "antiphon.toml" -}}
{{- range $key, $value := . }}
{{- if not (or (kindIs "map" $value) (kindIs "invalid" $value)) }}
{{ include "antiphon.tomlKey" $key }} = {{ include "antiphon.tomlValue" $value }}
{{- end }}
{{- end }}
{{- range $table, $value := . }}
{{- if kindIs "map" $value }}

[{{ include "antiphon.tomlKey" $table }}]
{{- range $key, $inner := $value }}
{{- if not (kindIs "invalid" $inner) }}
{{ include "antiphon.tomlKey" $key }} = {{ include "antiphon.tomlValue" $inner }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "antiphon.tomlKey" -}}
{{- if regexMatch "^[A-Za-z0-9_-]+$" . -}}{{ . }}{{- else -}}{{ toJson . }}{{- end -}}
{{- end -}}

{{/* Returns a value as TOML. Helm reads numbers as floats, but the gateway needs whole numbers as integers. */}}
{{- define "antiphon.tomlValue" -}}
{{- if kindIs "map" . -}}
{ {{- range $index, $key := keys . | sortAlpha -}}
{{- if $index }},{{ end }} {{ include "antiphon.tomlKey" $key }} = {{ include "antiphon.tomlValue" (get $ $key) }}
{{- end }} }
{{- else if kindIs "slice" . -}}
[
{{- range $index, $value := . -}}
{{- if $index }}, {{ end }}{{ include "antiphon.tomlValue" $value }}
{{- end -}}
]
{{- else if kindIs "float64" . -}}
{{- if eq . (floor .) -}}{{ int64 . }}{{- else -}}{{ . }}{{- end -}}
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end -}}
