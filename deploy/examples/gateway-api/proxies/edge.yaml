# A proxy of the Gateway shop/edge. On Kubernetes, Torii creates the proxies.
type: Dataplane
mesh: default
name: edge-1
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      torii.io/gateway: shop/edge
      kuma.io/service: edge_shop_gateway
