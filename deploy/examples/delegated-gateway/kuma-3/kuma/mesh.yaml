# Simulates a Kuma 3 mesh by generating service hostnames in the same format.
type: Mesh
name: kuma
---
type: VirtualOutbound
mesh: kuma
name: svc-mesh-local
selectors:
  - match:
      kuma.io/service: '*'
conf:
  host: '{{.service}}.svc.mesh.local'
  port: '5123'
  parameters:
    - name: service
      tagKey: kuma.io/service
