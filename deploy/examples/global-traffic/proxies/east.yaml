# The Gateway's proxy in east. On Kubernetes, Torii creates the proxies.
type: Dataplane
mesh: shop
name: edge-east
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags: {torii.io/gateway: shop/edge, kuma.io/service: edge_shop_gateway}
