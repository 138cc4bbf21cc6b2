# shows: clusters endpoints warnings
# with: services http
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
routing: {zoneEgress: true}
---
type: ZoneEgress
name: egress-1
networking: {address: 10.0.0.99, port: 10002}
---
type: ZoneIngress
name: west-1
zone: west
networking: {address: 10.1.0.1, port: 10001, advertisedAddress: ingress.west.example.com, advertisedPort: 443}
availableServices:
- {mesh: default, instances: 2, tags: {kuma.io/service: stock, kuma.io/zone: west}}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: stock}}]}]
