# The sidecar of the `ledger` service. It listens on port 5151 and forwards to the application on port 5152.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: books
name: ledger-hidden
networking:
  address: 127.0.0.23
  inbound:
    - port: 5151
      servicePort: 5152
      serviceAddress: 127.0.0.23
      tags:
        kuma.io/service: ledger
        kuma.io/protocol: http
