# shows: routes clusters
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: web}}]}]}}
