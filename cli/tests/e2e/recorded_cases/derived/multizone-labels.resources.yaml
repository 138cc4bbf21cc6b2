type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
meshServices: {mode: Exclusive}
---
type: MeshMultiZoneService
mesh: default
name: any-green
labels: {tier: shop}
spec:
  selector: {meshService: {matchLabels: {kuma.io/display-name: green}}}
  ports: [{name: http, port: 7002, appProtocol: http}]
---
type: MeshHTTPRoute
mesh: default
name: gateway
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: Exact, value: /label}}]
          default: {backendRefs: [{kind: MeshMultiZoneService, labels: {tier: shop}, port: 7002}]}
        - matches: [{path: {type: Exact, value: /name}}]
          default: {backendRefs: [{kind: MeshMultiZoneService, labels: {kuma.io/display-name: any-green}, port: 7002}]}
        - matches: [{path: {type: Exact, value: /none}}]
          default: {backendRefs: [{kind: MeshMultiZoneService, labels: {tier: none}, port: 7002}]}
---
type: MeshHTTPRoute
mesh: default
name: sidecar
spec:
  targetRef: {kind: Dataplane, labels: {app: web}}
  to:
    - targetRef: {kind: MeshService, name: blue}
      rules:
        - matches: [{path: {type: Exact, value: /label}}]
          default: {backendRefs: [{kind: MeshMultiZoneService, labels: {tier: shop}, port: 7002}]}
        - matches: [{path: {type: Exact, value: /none}}]
          default:
            filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-rule, value: none}]}}]
            backendRefs: [{kind: MeshMultiZoneService, labels: {tier: none}, port: 7002}]
        - matches: [{path: {type: Exact, value: /port}}]
          default:
            filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: x-rule, value: port}]}}]
            backendRefs: [{kind: MeshMultiZoneService, labels: {tier: shop}, port: 1}]
