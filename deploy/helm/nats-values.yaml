# Values for NATS' own chart (nats/nats, 1.x): helm install nats nats/nats -n nats -f nats-values.yaml
# Three servers on different hosts, with certificates of cert-manager and the settings that gateways
# need. Create this certificate first. Its names are those of the servers in the namespace nats:
#
#   apiVersion: cert-manager.io/v1
#   kind: Certificate
#   metadata: {name: nats, namespace: nats}
#   spec:
#     secretName: nats-tls
#     issuerRef: {name: choria-ca, kind: ClusterIssuer}
#     usages: [server auth, client auth, digital signature]
#     dnsNames: ["*.nats-headless", "*.nats-headless.nats.svc.cluster.local", "nats.nats.svc.cluster.local", nats]
config:
  cluster:
    enabled: true
    replicas: 3
    tls:
      enabled: true
      secretName: nats-tls
      merge: {verify: true, timeout: 5}
  nats:
    tls:
      enabled: true
      secretName: nats-tls
      merge: {verify: true, timeout: 5}   # nodes, clients and gateways present certificates
  monitor:
    enabled: true                         # broker.monitors of the gateways; plain HTTP, keep it inside the cluster
    port: 8222
  merge:
    max_pending: 134217728                # for each of a gateway's connections
    ping_interval: 5s                     # a frozen gateway keeps its share of the queue group until it misses its pings
    ping_max: 2
tlsCA:
  enabled: true
  secretName: nats-tls
  key: ca.crt
podTemplate:
  topologySpreadConstraints:
    kubernetes.io/hostname:
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
    topology.kubernetes.io/zone:
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
# To change the servers' resources, set container.resources, for example limits.memory: 8Gi. The defaults are below.
# 4Gi is enough for two gateways and 10,000 nodes (docs/reference/broker.md#memory).
container:
  env:
    GOMEMLIMIT:                           # 90 % of the memory limit, also if you change that
      $tplYaml: >-
        {{- $limit := get (.Values.container.merge.resources.limits | default dict) "memory" }}
        {{- if kindIs "map" $limit }}{{ $limit = tpl (get $limit "$tplYaml") . | trimAll "\"" }}{{ end }}
        {{- $limit = $limit | default "" | toString }}
        {{- $unit := regexFind "[A-Za-z]*$" $limit }}
        {{- $bytes := get (dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776) $unit }}
        {{- $mebibytes := divf (mulf (trimSuffix $unit $limit) ($bytes | default 1) 0.9) 1048576 | int64 }}
        {{- ternary (printf "%dMiB" $mebibytes) "off" (gt $mebibytes 0) | quote }}
  # Older versions of NATS' chart have only merge. In newer ones it overrides container.resources, so it reads them.
  merge:
    resources:
      requests:
        cpu: {$tplYaml: '{{ dig "resources" "requests" "cpu" "250m" .Values.container | toJson }}'}
        memory: {$tplYaml: '{{ dig "resources" "requests" "memory" "256Mi" .Values.container | toJson }}'}
      limits:
        memory: {$tplYaml: '{{ dig "resources" "limits" "memory" "4Gi" .Values.container | toJson }}'}
