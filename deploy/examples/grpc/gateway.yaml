# Routes gRPC. The gateway uses HTTP/2 upstream if the service or the route declares the protocol.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        example: grpc
---
type: MeshGatewayRoute
mesh: default
name: grpc
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: grpc
conf:
  http:
    rules:
      - matches:
          # The Dataplane's inbound has `kuma.io/protocol: grpc`, so the route does not need to set it.
          - path:
              match: PREFIX
              value: /by.Inbound
        backends:
          - destination:
              kuma.io/service: greeter
      - matches:
          # The destination tag sets the protocol and selects the endpoints that have this tag.
          - path:
              match: PREFIX
              value: /by.Destination
        backends:
          - destination:
              kuma.io/service: greeter
              kuma.io/protocol: grpc
