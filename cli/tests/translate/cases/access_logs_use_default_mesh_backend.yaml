# shows: listeners warnings
# with: 
# proxy: logged/edge-1
type: Mesh
name: logged
logging:
  defaultBackend: disk
  backends:
  - {name: stash, type: tcp, format: '{"from": "%KUMA_SOURCE_SERVICE%"}', conf: {address: '127.0.0.1:5000'}}
  - {name: disk, type: file, conf: {path: /tmp/edge.log}}
---
type: Dataplane
mesh: logged
name: edge-1
networking:
  address: 10.0.0.1
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}
---
type: TrafficLog
mesh: logged
name: all
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: MeshGateway
mesh: logged
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: ServiceInsight
mesh: logged
name: all-services-logged
