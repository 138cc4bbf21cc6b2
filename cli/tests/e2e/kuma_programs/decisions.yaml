# What Kuma has in `decisions.rs`.
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
meshServices: {mode: Everywhere}
routing: {zoneEgress: true}
---
type: ExternalService
mesh: default
name: bank
tags: {kuma.io/service: bank, kuma.io/protocol: http}
networking: {address: '10.9.0.1:7104'}
---
type: MeshExternalService
mesh: default
name: mail
spec: {match: {type: HostnameGenerator, port: 80, protocol: http}, endpoints: [{address: 10.9.0.2, port: 7105}]}
---
type: MeshTrafficPermission
mesh: default
name: allow-all
spec: {targetRef: {kind: Mesh}, from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}
---
type: MeshTrafficPermission
mesh: default
name: orders
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: orders}}
  from: [{targetRef: {kind: MeshSubset, tags: {kuma.io/service: web, kuma.io/zone: east}}, default: {action: Deny}}]
---
type: MeshTrafficPermission
mesh: default
name: bank
spec:
  targetRef: {kind: MeshService, name: bank}
  from: [{targetRef: {kind: MeshSubset, tags: {kuma.io/service: orders}}, default: {action: Deny}}]
---
type: MeshRateLimit
mesh: default
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 100, interval: 1s}}}}}]
---
type: MeshRateLimit
mesh: default
name: orders
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: orders}, proxyTypes: [Sidecar]}
  from: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 200, interval: 1s}}}}}]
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
                inlineString: "function envoy_on_request(h) if h:headers():get('key') ~= 'hunter2' then h:respond({[':status'] = '401'}, '') end end"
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
          default: {backendRefs: [{kind: MeshService, name: web, weight: 90}, {kind: MeshService, name: orders, weight: 10}]}
        - matches: [{path: {type: PathPrefix, value: /orders}}]
          default: {backendRefs: [{kind: MeshService, labels: {kuma.io/display-name: orders}, port: 7003}]}
        - matches: [{path: {type: PathPrefix, value: /admin}, method: GET, headers: [{name: x-role, value: staff}]}]
          default:
            filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v1}}}, {type: RequestHeaderModifier, requestHeaderModifier: {remove: [x-user]}}]
            backendRefs: [{kind: MeshService, name: admin}]
        - matches: [{path: {type: RegularExpression, value: '/old/.*'}}]
          default: {filters: [{type: RequestRedirect, requestRedirect: {hostname: new.test}}]}
---
type: MeshHTTPRoute
mesh: default
name: web
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: web}}
  to:
    - targetRef: {kind: MeshService, name: orders}
      rules:
        - matches: [{path: {type: PathPrefix, value: /pay}}]
          default: {backendRefs: [{kind: MeshService, name: bank}]}
---
type: MeshTimeout
mesh: default
name: web
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: web}}
  to: [{targetRef: {kind: Mesh}, default: {connectionTimeout: 7s, idleTimeout: 70s, http: {requestTimeout: 21s, streamIdleTimeout: 44s}}}]
---
type: MeshRetry
mesh: default
name: web
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: web}}
  to: [{targetRef: {kind: Mesh}, default: {http: {numRetries: 2, perTryTimeout: 3s, retryOn: ['503']}}}]
---
type: MeshCircuitBreaker
mesh: default
name: web
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: web}}
  to: [{targetRef: {kind: Mesh}, default: {connectionLimits: {maxConnections: 300, maxRequests: 400}}}]
---
# Written in east.
type: MeshTrafficPermission
mesh: default
name: deny-admin
labels: {kuma.io/origin: zone}
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: admin}}
  from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]
