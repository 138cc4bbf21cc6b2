# shows: runtimes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
    hostname: a.example.com
  - port: 8080
    protocol: HTTP
    hostname: b.example.com
    resources: {connectionLimit: 10}
  - port: 8081
    protocol: HTTP
    resources: {connectionLimit: 20}
  - port: 8082
    protocol: HTTP
