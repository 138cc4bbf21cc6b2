# shows: listeners routes clusters endpoints secrets runtimes warnings
# with: services
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
