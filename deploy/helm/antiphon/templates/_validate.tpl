{{/* Rejects names with which gateways could not link. The schema cannot compare values, nor name a cure. */}}

{{- define "antiphon.validate" -}}
{{- if .Values.peers -}}
{{- include "antiphon.validatePeers" . -}}
{{- include "antiphon.validateHosts" . -}}
{{- end -}}
{{- include "antiphon.validateNames" . -}}
{{- end -}}

{{- define "antiphon.validatePeers" -}}
{{- $peers := include "antiphon.peers" . | fromJson -}}
{{- if not $peers -}}
{{- fail "peers names no gateway: list the hosts of at least one other region" -}}
{{- end -}}
{{- range $region, $gateways := $peers -}}
{{- if has $region (list "true" "false") -}}
{{- fail (printf "peers has a region %s, because YAML reads names such as no and on as booleans: put the name in quotes" $region) -}}
{{- end -}}
{{- if eq $region $.Values.region -}}
{{- fail (printf "region and peers both name %s: give each data centre its own name, and list only the others in peers" $region) -}}
{{- end -}}
{{- if not $gateways -}}
{{- fail (printf "peers.%s is empty: list the hosts of its gateways, or remove it" $region) -}}
{{- end -}}
{{- range $gateways -}}
{{- $host := include "antiphon.peerHost" . -}}
{{- $port := include "antiphon.urlPort" (dict "url" . "default" "7440") | atoi -}}
{{- if or (not (include "antiphon.isHostName" $host)) (lt $port 1) (gt $port 65535) -}}
{{- fail (printf "peers.%s: %q is not HOST or HOST:PORT: use the DNS name in that gateway's certificate, such as %s-0.fabric.example.net" $region . $region) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "antiphon.validateHosts" -}}
{{- $cure := "set exposure.hosts to a pattern such as \"{gateway}.fabric.example.net\"" -}}
{{- range $ordinal := until (int .Values.replicas) -}}
{{- if not (include "antiphon.isHostName" (include "antiphon.host" (dict "root" $ "ordinal" $ordinal))) -}}
{{- fail (printf "with peers, other regions recognise each gateway by a DNS name: %s" $cure) -}}
{{- end -}}
{{- end -}}
{{- $addresses := include "antiphon.asPeer" . | fromJsonArray -}}
{{- if ne (len $addresses) (len (uniq $addresses)) -}}
{{- fail (printf "several gateways would advertise the same address (%s): %s" (join ", " $addresses) $cure) -}}
{{- end -}}
{{- end -}}

{{/* Rejects a name that belongs to two regions. A pattern may, because it counts only for the CA of its region. */}}
{{- define "antiphon.validateNames" -}}
{{- $settings := include "antiphon.settings" (dict "root" . "ordinal" 0) | fromJson -}}
{{- $regions := dict -}}
{{- $cure := "list it for one region only. If it is a name inside both clusters, use peers instead of identity.names" -}}
{{- if .Values.peers -}}
{{- $cure = "give each region its own names in exposure.hosts, such as \"{gateway}.fabric.example.net\", and list each for one region in peers" -}}
{{- range .Values.certificates.dnsNames -}}
{{- $_ := set $regions (lower .) $.Values.region -}}
{{- end -}}
{{- end -}}
{{- range $region, $names := $settings.identity.names -}}
{{- range $names -}}
{{- $other := get $regions (lower .) | default $region -}}
{{- if and (ne $other $region) (not (contains "*" .)) -}}
{{- fail (printf "%s would be in both %s and %s: %s" . $other $region $cure) -}}
{{- end -}}
{{- $_ := set $regions (lower .) $region -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns "true" for a DNS name, and nothing for an IP address or any other text. */}}
{{- define "antiphon.isHostName" -}}
{{- if and (regexMatch "^[A-Za-z0-9][\\w-]*(\\.[A-Za-z0-9][\\w-]*)*$" .) (not (regexMatch "^[0-9.]+$" .)) -}}true{{- end -}}
{{- end -}}
