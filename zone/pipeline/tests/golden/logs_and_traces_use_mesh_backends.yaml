# shows: listeners clusters errors notes
type: Mesh
name: default
logging:
  backends:
  - {name: disk, type: file, format: '%START_TIME% %KUMA_MESH% %REQ(X-Request-Id)%', conf: {path: /tmp/edge.log}}
tracing:
  defaultBackend: jaeger
  backends:
  - {name: jaeger, type: zipkin, sampling: 80, conf: {url: 'https://jaeger.example.org:9411/api/v2/spans', traceId128bit: true, apiVersion: httpProto, sharedSpanContext: false}}
---
type: TrafficLog
name: all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {backend: disk}
---
type: TrafficTrace
name: all
selectors: [{match: {kuma.io/service: '*'}}]
conf: {backend: jaeger}
---
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
  - {port: 5432, protocol: TCP}
---
type: MeshGatewayRoute
name: tcp
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  tcp:
    rules:
    - backends:
      - destination: {kuma.io/service: blue}
