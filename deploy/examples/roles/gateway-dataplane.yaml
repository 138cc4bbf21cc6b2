# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: shared-1
networking:
  address: 127.0.0.21
  gateway:
    type: BUILTIN
    tags:
      torii.io/gateway: infra/shared
      kuma.io/service: shared_infra_gateway
