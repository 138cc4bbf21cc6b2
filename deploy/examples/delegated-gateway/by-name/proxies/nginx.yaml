# The sidecar of nginx.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: nginx-1
networking:
  address: 127.0.0.21
  gateway:
    type: DELEGATED
    tags:
      kuma.io/service: nginx
  transparentProxying:
    redirectPortInbound: 15006
    redirectPortOutbound: 15001
