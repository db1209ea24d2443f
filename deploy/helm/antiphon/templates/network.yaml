{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy -}}
{{- /* The gateways' own settings, so that addresses in `config` count too. */ -}}
{{- $settings := include "antiphon.settings" (dict "root" $ "ordinal" 0) | fromJson -}}
{{- $brokerPorts := list -}}
{{- range $settings.broker.servers -}}
{{- $brokerPorts = append $brokerPorts (include "antiphon.urlPort" (dict "url" . "default" "4222")) -}}
{{- end -}}
{{- range $settings.broker.monitors -}}
{{- $default := ternary "443" "80" (hasPrefix "https:" .) -}}
{{- $brokerPorts = append $brokerPorts (include "antiphon.urlPort" (dict "url" . "default" $default)) -}}
{{- end -}}
{{- $linkPorts := list (toString .Values.link.port) (toString .Values.exposure.port) -}}
{{- range concat ($settings.link.seeds | default list) (values $settings.link.dial) -}}
{{- $linkPorts = append $linkPorts (regexFind "[0-9]+$" .) -}}
{{- end -}}
{{- /* Gossip names more gateways than the seeds do, and regions usually choose the same node ports. */ -}}
{{- $nodePorts := ternary .Values.exposure.nodePorts list (eq .Values.exposure.type "NodePort") -}}
{{- range concat $nodePorts ($policy.linkPorts | default list) -}}
{{- $linkPorts = append $linkPorts (toString .) -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "antiphon.fullname" . }}
  labels: {{- include "antiphon.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "antiphon.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Links from gateways of all regions. Gateways accept them by their certificates.
    - ports:
        - port: link
      {{- with $policy.linkSources }}
      from:
        {{- range . }}
        - ipBlock: {cidr: {{ . | quote }}}
        {{- end }}
        # Siblings.
        - podSelector:
            matchLabels: {{- include "antiphon.selector" $ | nindent 14 }}
      {{- end }}
    {{- /* A rule with an empty list of sources would admit all sources. */}}
    {{- with $policy.metricsSources }}
    # Metrics, from within the cluster.
    - ports:
        - port: http
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    # The broker and its monitoring ports.
    - ports:
        {{- range $brokerPorts | uniq | sortAlpha }}
        - port: {{ . }}
        {{- end }}
    # Gateways of all regions.
    - ports:
        {{- range $linkPorts | uniq | sortAlpha }}
        - port: {{ . }}
        {{- end }}
    {{- with $settings.link.proxy }}
    # The proxy to other regions.
    - ports:
        - port: {{ include "antiphon.urlPort" (dict "url" . "default" "80") }}
    {{- end }}
    {{- with $settings.identity.vault }}
    # Vault.
    - ports:
        - port: {{ include "antiphon.urlPort" (dict "url" .address "default" "8200") }}
    {{- end }}
    {{- if include "antiphon.waits" . }}
    # The API server, for the init container that waits for an address.
    - ports:
        - port: 443
        - port: 6443
    {{- end }}
    {{- with $policy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
