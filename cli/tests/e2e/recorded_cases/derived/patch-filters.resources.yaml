type: MeshHTTPRoute
mesh: default
name: all
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: PathPrefix, value: /}}]
          default: {backendRefs: [{kind: MeshService, name: blue}]}
---
type: MeshProxyPatch
mesh: default
name: gateway
spec:
  targetRef: {kind: MeshGateway, name: edge}
  default:
    appendModifications:
      - httpFilter:
          operation: AddBefore
          match: {name: envoy.filters.http.router, origin: gateway, listenerName: 'edge:HTTP:8081'}
          value: |
            name: envoy.filters.http.lua
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              inlineCode: function envoy_on_response(h) h:headers():add('x-rule', 'gateway') end
      - networkFilter:
          operation: Patch
          match: {name: envoy.filters.network.http_connection_manager}
          jsonPatches: [{op: replace, path: /mergeSlashes, value: false}]
---
type: MeshProxyPatch
mesh: default
name: outbound
spec:
  targetRef: {kind: Dataplane, labels: {app: web}}
  default:
    appendModifications:
      - httpFilter:
          operation: AddBefore
          match: {name: envoy.filters.http.router, origin: outbound, listenerTags: {kuma.io/service: blue}}
          value: |
            name: envoy.filters.http.lua
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              inlineCode: function envoy_on_response(h) h:headers():add('x-rule', 'outbound') end
---
type: MeshProxyPatch
mesh: default
name: inbound
spec:
  targetRef: {kind: Dataplane, labels: {app: green}}
  default:
    appendModifications:
      - httpFilter:
          operation: AddBefore
          match: {name: envoy.filters.http.router, origin: inbound, listenerTags: {kuma.io/service: green}}
          value: |
            name: envoy.filters.http.lua
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              inlineCode: function envoy_on_response(h) h:headers():add('x-rule', 'inbound') end
