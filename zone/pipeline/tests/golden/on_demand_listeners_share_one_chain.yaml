# shows: listeners tables secrets errors notes
# form: per-host
# includes: gateway_api certificate
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  allowedListeners: {namespaces: {from: Same}}
  listeners:
  - {name: tcp, port: 9000, protocol: TCP}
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
  - {name: mismatch, port: 8443, protocol: HTTPS, hostname: blog.example.com, tls: {certificateRefs: [{name: tls}]}}
  - {name: waiting, port: 8443, protocol: HTTPS, hostname: new.example.com, tls: {certificateRefs: [{name: tls, namespace: other}]}}
