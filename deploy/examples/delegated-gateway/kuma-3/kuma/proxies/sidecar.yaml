# The gateway's sidecar. Pass this file to `torii dp run --dataplane-file` or to Kuma's `kuma-dp run`.
type: Dataplane
mesh: kuma
name: torii-1
networking:
  address: 127.0.0.21
  gateway:
    type: DELEGATED
    tags:
      kuma.io/service: torii
  transparentProxying:
    redirectPortInbound: 15006
    redirectPortOutbound: 15001
