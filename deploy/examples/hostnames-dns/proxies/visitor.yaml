# The sidecar for client-only applications such as curl.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: visitor
networking:
  address: 127.0.0.21
  gateway:
    type: DELEGATED
    tags:
      kuma.io/service: visitor
  transparentProxying:
    redirectPortInbound: 15006
    redirectPortOutbound: 15001
