# The gateway proxy of one zone.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: gateway-instance-1
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge-gateway
