# The gateway proxy of the mesh `shops`.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: shops
name: shops-gateway-1
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: shops-gateway
