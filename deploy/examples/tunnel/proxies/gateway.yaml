# The gateway proxy in zone `east`.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: books
name: books-gateway-east
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: books-gateway
