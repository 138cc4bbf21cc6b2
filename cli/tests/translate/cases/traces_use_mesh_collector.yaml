# shows: listeners clusters warnings
# with: 
# proxy: traced/edge-1
type: Mesh
name: traced
tracing:
  defaultBackend: jaeger
  backends:
  - {name: jaeger, type: zipkin, sampling: 12.5, conf: {url: 'http://jaeger.tracing:9411/api/v2/spans'}}
---
type: Dataplane
mesh: traced
name: edge-1
networking:
  address: 10.0.0.1
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}
---
type: TrafficTrace
mesh: traced
name: all
selectors: [{match: {kuma.io/service: '*'}}]
---
type: MeshGateway
mesh: traced
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
