# The sidecar of the `vault` service. It listens on port 5111 and forwards to the application on port 5112.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: secure
name: vault-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5111
      servicePort: 5112
      serviceAddress: 127.0.0.21
      tags:
        kuma.io/service: vault
        kuma.io/protocol: http
