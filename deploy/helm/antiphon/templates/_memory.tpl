{{/* The memory of the chart's own brokers. The rule is that of docs/reference/broker.md#memory. */}}

{{/* Returns the bytes of a quantity of Kubernetes, or of a size of nats-server. */}}
{{- define "antiphon.bytes" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $text := toString . | replace "B" "i" -}}
{{- $unit := regexFind "[A-Za-z]+$" $text -}}
{{- mulf (trimSuffix $unit $text) (get $units $unit | default 1) | int64 -}}
{{- end -}}

{{/* Returns a broker's limit in bytes, if it has one. */}}
{{- define "antiphon.brokerLimit" -}}
{{- $limit := ((.Values.broker.resources).limits).memory -}}
{{- if and .Values.broker.enabled $limit }}{{ include "antiphon.bytes" $limit }}{{ end -}}
{{- end -}}

{{/* Returns GOMEMLIMIT. It leaves a tenth of the limit to memory that Go does not count, such as that of sockets. */}}
{{- define "antiphon.brokerGoLimit" -}}
{{- with include "antiphon.brokerLimit" . }}{{ div (mul . 9) (mul 10 1048576) }}MiB{{ end -}}
{{- end -}}

{{/* Returns the bytes that a broker may need without any node. All gateways may use the same server. */}}
{{- define "antiphon.brokerBurstBytes" -}}
{{- mul 11 .Values.replicas (include "antiphon.bytes" .Values.broker.maxPending) | add (include "antiphon.bytes" "512Mi") -}}
{{- end -}}

{{/* Returns the number of nodes for which a broker's limit has room. */}}
{{- define "antiphon.brokerNodes" -}}
{{- $room := sub (include "antiphon.brokerLimit" .) (include "antiphon.brokerBurstBytes" .) -}}
{{- div $room (include "antiphon.bytes" "75Ki") | max 0 -}}
{{- end -}}
