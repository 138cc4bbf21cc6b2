# shows: listeners routes
# with: services
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
  - {port: 9090, protocol: HTTP, hostname: admin.example.com}
