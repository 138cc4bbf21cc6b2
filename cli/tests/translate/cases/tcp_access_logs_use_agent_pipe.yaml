# shows: listeners warnings
# with: services
type: Mesh
name: default
logging:
  defaultBackend: stash
  backends:
  - name: stash
    type: tcp
    format: '{"from": "%KUMA_SOURCE_SERVICE%", "to": "%UPSTREAM_HOST%", "way": "%KUMA_TRAFFIC_DIRECTION%"}'
    conf: {address: '127.0.0.1:5000'}
---
type: TrafficLog
name: all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
