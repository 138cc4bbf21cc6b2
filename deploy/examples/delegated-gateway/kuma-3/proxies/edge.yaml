# The gateway proxy.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: kuma-edge-1
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: kuma-edge
