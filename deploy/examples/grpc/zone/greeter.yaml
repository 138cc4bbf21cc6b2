# A gRPC service. Apply this file to a zone.
type: Dataplane
mesh: default
name: greeter-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5108
      servicePort: 5108
      tags:
        kuma.io/service: greeter
        kuma.io/protocol: grpc
