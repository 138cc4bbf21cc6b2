# The sidecar of the delegated gateway.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: kong-1
networking:
  address: 127.0.0.21
  gateway:
    type: DELEGATED
    tags:
      kuma.io/service: kong
  outbound:
    - address: 127.0.0.21
      port: 33033
      tags:
        kuma.io/service: orders
