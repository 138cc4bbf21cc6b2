type: TrafficPermission
mesh: default
name: web-to-blue
sources: [{match: {kuma.io/service: web}}]
destinations: [{match: {kuma.io/service: blue}}]
---
type: MeshTrafficPermission
mesh: default
name: trial
labels: {kuma.io/effect: shadow}
spec:
  from:
    - {targetRef: {kind: MeshService, name: batch}, default: {action: Allow}}
    - {targetRef: {kind: MeshService, name: web}, default: {action: Deny}}
