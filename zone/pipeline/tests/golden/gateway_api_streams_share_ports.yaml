# shows: listeners endpoints uses errors notes
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}
---
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: tcp, port: 5353, protocol: TCP}
  - {name: udp, port: 5353, protocol: UDP}
  - {name: tls, port: 8443, protocol: TLS, hostname: '*.example.com', tls: {mode: Passthrough}}
---
type: BackendService
name: dns.ns
spec:
  ports:
  - {name: tcp, port: 53, endpoints: [{address: 10.0.0.1, port: 53}, {address: 10.0.0.2, port: 53, isTerminating: true}]}
  - {name: udp, port: 53, protocol: UDP, endpoints: [{address: 10.0.0.1, port: 53}, {address: 'fd00::1', port: 53}]}
  - {name: tls, port: 853, endpoints: [{address: 10.0.0.2, port: 853, isTerminating: true}]}
---
type: TCPRoute
name: dns.ns
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{name: dns, port: 53}]}]
---
type: UDPRoute
name: dns.ns
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{name: dns, port: 53, weight: 3}, {name: missing, port: 53}]}]
---
type: TLSRoute
name: dns.ns
spec:
  parentRefs: [{name: edge}]
  hostnames: [dns.example.com]
  rules: [{backendRefs: [{name: dns, port: 853}]}]
