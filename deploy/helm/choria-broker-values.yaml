# Values for Choria's own broker chart (choria/broker): helm install broker choria/broker -n choria -f choria-broker-values.yaml
# Three brokers on different hosts, which get their certificates from the issuer. Give these values
# to the gateways' chart, in the same namespace:
#
#   certManagerIssuer: choria-ca
#   broker: {choriaRelease: broker}
#
# Gateways then connect to nats://broker-broker-ss:4222, and read the lists of nodes from
# http://broker-broker-0.broker-broker-ss:8080 and the two other pods.
#
# Choria's chart sets neither max_pending nor ping_interval. With its 64 MB for each connection, and without
# GOMEMLIMIT, allow a broker 5.2 GiB of memory for two gateways and 10,000 nodes (docs/reference/broker.md#memory).
# A frozen gateway keeps its share of the queue group for six to eight minutes.
broker:
  clusterSize: 3
  certManagerIssuer: choria-ca
  publicName: broker.eu.example.net
  createService: true
  servicePort: 4222
prometheus:
  enabled: true
  port: 8080
podAffinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              app: broker
