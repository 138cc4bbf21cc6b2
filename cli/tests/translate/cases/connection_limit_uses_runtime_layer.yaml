# shows: listeners runtimes warnings
# with: services
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - {port: 443, protocol: TCP, hostname: bar.example.com, resources: {connectionLimit: 10000}}
