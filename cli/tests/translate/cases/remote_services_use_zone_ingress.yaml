# shows: clusters endpoints warnings
# with: services http
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
---
type: ZoneIngress
name: west-1
zone: west
networking: {address: 10.1.0.1, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}
availableServices:
- {mesh: default, instances: 2, tags: {kuma.io/service: web, kuma.io/zone: west, version: v1}}
- {mesh: default, instances: 3, tags: {kuma.io/service: stock, kuma.io/zone: west, kuma.io/protocol: grpc, version: v1}}
- {mesh: default, instances: 1, tags: {kuma.io/service: stock, kuma.io/zone: west, kuma.io/protocol: grpc, version: v2}}
- {mesh: other, instances: 9, tags: {kuma.io/service: stock, kuma.io/zone: west}}
---
# A second instance with the same advertised address.
type: ZoneIngress
name: west-2
zone: west
networking: {address: 10.1.0.2, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}
availableServices:
- {mesh: default, instances: 3, tags: {kuma.io/service: stock, kuma.io/zone: west}}
---
type: ZoneIngress
name: north-1
zone: north
networking: {address: 10.2.0.1, port: 10001, advertisedAddress: 192.0.2.2, advertisedPort: 443}
availableServices:
- {mesh: default, instances: 5, tags: {kuma.io/service: stock, kuma.io/zone: north, version: v2}}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: PREFIX, value: /stock}}]
      backends: [{destination: {kuma.io/service: stock}}]
    - matches: [{path: {match: PREFIX, value: /new}}]
      backends: [{destination: {kuma.io/service: stock, version: v2}}]
