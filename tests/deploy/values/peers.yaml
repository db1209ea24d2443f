# Regions that are named by host, behind node ports, beside Choria's broker chart.
region: eu
certManagerIssuer: vault-issuer
exposure:
  type: NodePort
  hosts: edge.eu.example.net
  nodePorts: [30742, 30743]
peers:
  us: ["edge.us.example.net:31740", "edge.us.example.net:31741"]
  ap: [broker.ap.example.net]
broker: {choriaRelease: broker}
