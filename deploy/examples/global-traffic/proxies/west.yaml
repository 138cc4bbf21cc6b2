# The Gateway's proxy in west. On Kubernetes, Torii creates the proxies.
type: Dataplane
mesh: shop
name: edge-west
networking:
  address: 127.0.0.22
  gateway:
    type: BUILTIN
    tags: {torii.io/gateway: shop/edge, kuma.io/service: edge_shop_gateway}
