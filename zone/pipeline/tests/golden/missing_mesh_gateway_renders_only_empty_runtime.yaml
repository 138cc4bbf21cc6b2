# shows: listeners routes clusters endpoints runtimes uses
type: MeshGateway
name: other
selectors:
- match: {kuma.io/service: another-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
