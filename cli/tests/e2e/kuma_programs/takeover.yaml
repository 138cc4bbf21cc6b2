# What `takeover.rs` applies after `migration.yaml`.
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
meshServices: {mode: Everywhere}
routing: {zoneEgress: true}
---
type: MeshTrafficPermission
mesh: default
name: orders
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: orders}}
  from:
    - {targetRef: {kind: Mesh}, default: {action: Allow}}
    - {targetRef: {kind: MeshSubset, tags: {kuma.io/service: web, kuma.io/zone: east}}, default: {action: Deny}}
---
type: MeshExternalService
mesh: default
name: mail
spec: {match: {type: HostnameGenerator, port: 80, protocol: http}, endpoints: [{address: 10.9.0.2, port: 7105}]}
---
type: MeshMultiZoneService
mesh: default
name: any-orders
spec: {selector: {meshService: {matchLabels: {kuma.io/display-name: orders}}}, ports: [{port: 7003, appProtocol: http}]}
---
type: MeshMultiZoneService
mesh: default
name: any-web
spec: {selector: {meshService: {matchLabels: {kuma.io/display-name: web}}}, ports: [{port: 7001, appProtocol: http}]}
---
type: MeshHTTPRoute
mesh: default
name: services
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: Exact, value: /service}}]
          default: {backendRefs: [{kind: MeshService, labels: {kuma.io/display-name: orders}, port: 7003}]}
        - matches: [{path: {type: Exact, value: /multi-zone}}]
          default: {backendRefs: [{kind: MeshMultiZoneService, labels: {kuma.io/display-name: any-orders}, port: 7003}]}
        - matches: [{path: {type: Exact, value: /external}}]
          default: {backendRefs: [{kind: MeshExternalService, labels: {kuma.io/display-name: mail}, port: 80}]}
