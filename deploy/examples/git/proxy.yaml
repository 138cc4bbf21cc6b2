# A proxy on a VM that serves the Gateway. On Kubernetes, Torii deploys the proxies.
type: Dataplane
mesh: default
name: edge-east
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      torii.io/gateway: kuma-demo/edge
      kuma.io/service: edge_kuma-demo_gateway
