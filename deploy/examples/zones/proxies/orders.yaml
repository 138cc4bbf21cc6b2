# The sidecar of the `orders` service. It listens on port 5141 and forwards to the application on port 5142.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: stock
name: orders-west
labels:
  app: orders
networking:
  address: 127.0.0.22
  inbound:
    - port: 5141
      servicePort: 5142
      serviceAddress: 127.0.0.22
      tags:
        kuma.io/service: orders
        kuma.io/protocol: http
