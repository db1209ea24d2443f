# Gateways whose halts and audit log outlast their pods.
fabric: acme
region: eu
certManagerIssuer: choria-ca
exposure:
  type: ClusterIP
broker:
  servers: ["nats://nats:4222"]
persistence:
  enabled: true
  size: 5Gi
  storageClass: fast
config:
  audit: {file: /var/log/antiphon/audit.jsonl}
