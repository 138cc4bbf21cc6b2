# Registers the backend service. Apply this file to a zone.
type: Dataplane
mesh: kuma
name: orders-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5123
      tags:
        kuma.io/service: orders
        kuma.io/protocol: http
