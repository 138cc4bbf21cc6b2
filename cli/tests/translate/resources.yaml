type: Mesh
name: default
---
type: Dataplane
mesh: default
name: edge-1
networking:
  address: 10.0.0.1
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge
---
type: Dataplane
mesh: default
name: app-1
networking:
  address: 10.0.0.2
  inbound:
    - port: 8080
      tags:
        kuma.io/service: app
        kuma.io/protocol: http
        # Strings that YAML could parse as another type.
        version: "1.0"
        canary: "no"
        hour: "12:30:45"
        empty: "null"
---
type: MeshGateway
mesh: default
name: edge
selectors:
  - match:
      kuma.io/service: edge
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        port: web
---
type: MeshGatewayRoute
mesh: default
name: all
selectors:
  - match:
      kuma.io/service: edge
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - weight: 1
            destination:
              kuma.io/service: app
          - weight: 1
            destination:
              kuma.io/service: nobody
