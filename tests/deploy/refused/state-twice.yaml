# says: persistence.enabled cannot be combined with extraVolumeMounts
fabric: acme
region: eu
certManagerIssuer: choria-ca
broker: {servers: ["nats://nats:4222"]}
persistence: {enabled: true}
extraVolumeMounts: [{name: own, mountPath: /var/lib/antiphon/}]
