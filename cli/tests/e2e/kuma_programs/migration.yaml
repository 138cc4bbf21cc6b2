# What Kuma has in `migration.rs` and `takeover.rs`.
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
---
# The default of older Kuma versions. It is equal to Torii's, but must stay in effect for `web`.
type: TrafficPermission
mesh: default
name: allow-all-default
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: MeshTrafficPermission
mesh: default
name: orders
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: orders}}
  from: [{targetRef: {kind: MeshSubset, tags: {kuma.io/service: edge}}, default: {action: Allow}}]
---
type: MeshGateway
mesh: default
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
    - {port: 8080, protocol: HTTP}
    - {port: 8443, protocol: HTTPS, hostname: shop.test, tls: {mode: TERMINATE, certificates: [{secret: shop}]}}
---
type: MeshProxyPatch
mesh: default
name: login
spec:
  targetRef: {kind: Mesh, proxyTypes: [Gateway]}
  default:
    appendModifications:
      - httpFilter:
          operation: AddFirst
          match: {listenerName: 'edge-5c75xw87847wvc4c:HTTP:8080'}
          value: |
            name: envoy.filters.http.lua
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              defaultSourceCode:
                inlineString: |
                  function envoy_on_request(handle)
                    if handle:headers():get(':path') == '/orders/private' then handle:respond({[':status'] = '401'}, 'log in') end
                  end
---
type: MeshHTTPRoute
mesh: default
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: Exact, value: /web}}]
          default: {backendRefs: [{kind: MeshService, name: web}]}
        - matches: [{path: {type: PathPrefix, value: /orders}}]
          default: {backendRefs: [{kind: MeshService, name: orders}]}
        - matches: [{path: {type: PathPrefix, value: /admin}}]
          default: {backendRefs: [{kind: MeshService, name: admin}]}
        - matches: [{path: {type: PathPrefix, value: /billing}}]
          default: {backendRefs: [{kind: MeshService, name: billing}]}
---
# Written in east.
type: MeshTrafficPermission
mesh: default
name: deny-admin
labels: {kuma.io/origin: zone}
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: admin}}
  from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]
---
# Written in west.
type: MeshTrafficPermission
mesh: default
name: deny-billing
labels: {kuma.io/origin: zone}
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: billing}}
  from:
    - {targetRef: {kind: Mesh}, default: {action: Allow}}
    - {targetRef: {kind: MeshSubset, tags: {kuma.io/zone: east}}, default: {action: Deny}}
