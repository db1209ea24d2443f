# says: regionList needs both signers and content
fabric: acme
region: eu
certManagerIssuer: choria-ca
broker: {servers: ["nats://broker.eu.example.net:4222"]}
regionList: {signers: [{keys: ["abababababababababababababababababababababababababababababababab"]}]}
