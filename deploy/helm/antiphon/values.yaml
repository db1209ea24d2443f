# README.md describes all values. It is generated from values.schema.json. A region, peers or a fabric,
# a source of certificates and a broker are required. The chart derives the values that are null here.
nameOverride: ""
fullnameOverride: ""
commonLabels: {}
clusterDomain: cluster.local

fabric: ""
region: ""
peers: {}
replicas: 2
stopped: 0
gatewayName: "{region}-{ordinal}"

image:
  repository: antiphon
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
  binary: /usr/bin/antiphon

collectives: [mcollective]
transit: null
separateTeams: false
mayLose: ""
federation: null
policy: ""
drainGrace: 25s
config: {}

regionList:
  signers: []
  content: ""

link:
  listen: 0.0.0.0
  port: 7440
  seeds: []
  peers: all
  dial: {}

exposure:
  type: LoadBalancer
  port: 7440
  hosts: ""
  nodePorts: []
  externalDns: false
  annotations: {}
  externalTrafficPolicy: Cluster
  allocateNodePorts: true
  loadBalancerClass: ""
  sourceRanges: []
  wait:
    image: docker.io/alpine/k8s:1.34.1
    timeout: 10m

certManagerIssuer: ""
certificates:
  existingSecret: ""
  issuerKind: Issuer
  issuerGroup: cert-manager.io
  perGateway: false
  uriSans: null
  dnsNames: []
  commonName: ""
  duration: 2160h
  renewBefore: ""
  privateKey:
    algorithm: null
    size: null
  trust:
    configMap: ""
    secret: ""
    key: ca.crt
  crl:
    configMap: ""
    key: crl.pem

vaultIssuer:
  enabled: false
  server: ""
  path: ""
  namespace: ""
  caBundleSecret:
    name: ""
    key: ca.crt
  appRole:
    path: approle
    roleId: ""
    secret:
      name: ""
      key: secretId

identity:
  names: {}
  commonName: false
  vault:
    enabled: false
    address: ""
    namespace: ""
    ca:
      configMap: ""
      secret: ""
      key: ca.crt
    authMount: approle
    roleId: ""
    secret:
      name: ""
      key: secret-id
    mount: pki
    role: ""
    ttl: ""
    keyType: null

vouch:
  existingSecret: ""
  issue: false
  commonName: ""

csrAccess:
  enabled: false
  create: true
  serviceAccount: choria-csraccess

broker:
  choriaRelease: ""
  choriaReplicas: 3
  servers: []
  monitors: []
  replySubject: ""
  tls:
    enabled: true
    existingSecret: ""
    serverSecret: ""
  auth:
    existingSecret: ""
    user: ""
    passwordKey: password
    tokenKey: ""
    credentialsKey: ""
    choria:
      tokenKey: ""
      seedKey: seed
  enabled: false
  replicas: 3
  image: docker.io/library/nats:2.12-alpine
  maxPending: 128MB
  maxPayload: 1MB
  service:
    type: ClusterIP
    annotations: {}
    hosts: []
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    # For two gateways and 10,000 nodes: 512Mi, 75Ki for each node, and 11 times maxPending for each gateway.
    limits: {memory: 4Gi}

persistence:
  enabled: false
  size: 2Gi
  storageClass: ""

http:
  listen: 0.0.0.0
  port: 7442
log:
  format: json
  filter: info

metrics:
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}

test:
  clientSecret: ""

networkPolicy:
  enabled: true
  linkSources: []
  linkPorts: []
  metricsSources:
    - namespaceSelector: {}
  extraEgress: []

serviceAccount:
  create: true
  name: ""
  annotations: {}

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
