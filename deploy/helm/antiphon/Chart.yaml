apiVersion: v2
name: antiphon
description: Gateways that join a region's Choria/NATS broker cluster to the fabric
type: application
version: 0.12.0
appVersion: "0.12.0"
kubeVersion: ">=1.29.0-0"
keywords: [choria, nats, federation, gateway]
