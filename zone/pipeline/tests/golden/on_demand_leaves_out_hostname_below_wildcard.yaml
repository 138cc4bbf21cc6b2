# shows: listeners routes uses errors notes
# includes: gateway_api certificate
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  allowedListeners: {namespaces: {from: Same}}
  listeners:
  - {name: apps, port: 8443, protocol: TLS, hostname: '*.apps.test', tls: {mode: Passthrough}}
---
type: ClientTrafficPolicy
name: domains.ns
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  tls: {certificateLoading: OnDemand}
---
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{kind: ListenerSet, name: team}]
  rules: [{matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}]
---
type: ListenerSet
name: team.ns
spec:
  parentRef: {name: edge}
  listeners:
  - {name: shop, port: 8443, protocol: HTTPS, hostname: prime256v1.example.com, tls: {certificateRefs: [{name: tls}]}}
  - {name: covered, port: 8443, protocol: HTTPS, hostname: a.apps.test, tls: {certificateRefs: [{name: tls}]}}
