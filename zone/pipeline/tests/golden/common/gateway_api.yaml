type: Dataplane
name: gw
networking:
  address: 127.0.0.21
  gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}
---
type: BackendService
name: shop.ns
spec: {ports: [{port: 80, endpoints: [{address: 127.0.0.31, port: 9001}]}]}
