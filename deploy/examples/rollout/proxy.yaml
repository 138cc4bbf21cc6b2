# A second proxy of the Gateway shop/edge. It also connects to zone east.
type: Dataplane
mesh: default
name: edge-2
networking:
  address: 127.0.0.22
  gateway:
    type: BUILTIN
    tags:
      torii.io/gateway: shop/edge
      kuma.io/service: edge_shop_gateway
