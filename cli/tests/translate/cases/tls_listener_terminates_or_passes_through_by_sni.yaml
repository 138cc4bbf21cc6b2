# shows: listeners secrets warnings
# with: services secrets
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - {port: 8443, protocol: TLS, hostname: api.example.com, tls: {mode: PASSTHROUGH}, tags: {port: tls}}
  - port: 9443
    protocol: TLS
    hostname: api.example.com
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
    tags: {port: tls}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: api}}]}]}}
