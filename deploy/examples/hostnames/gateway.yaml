# Several listeners share one port. Each listener has its own hostname and routes.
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
      hostname: shop.example.com
      tags:
        example: hostnames
        listener: shop
    - port: 8080
      protocol: HTTP
      hostname: "*.example.com"
      tags:
        example: hostnames
        listener: wildcard
    - port: 8080
      protocol: HTTP
      tags:
        example: hostnames
        listener: any
---
type: MeshGatewayRoute
mesh: default
name: hostnames-shop
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: hostnames
      listener: shop
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - responseHeader:
              set:
                - name: x-listener
                  value: shop
        backends:
          - destination:
              kuma.io/service: echo
---
type: MeshGatewayRoute
mesh: default
name: hostnames-wildcard
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: hostnames
      listener: wildcard
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - responseHeader:
              set:
                - name: x-listener
                  value: wildcard
        backends:
          - destination:
              kuma.io/service: echo
---
# This route attaches to the listener without a hostname, but matches only the hostname listed in the route.
type: MeshGatewayRoute
mesh: default
name: hostnames-any
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: hostnames
      listener: any
conf:
  http:
    hostnames:
      - blog.example.org
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        filters:
          - responseHeader:
              set:
                - name: x-listener
                  value: any
        backends:
          - destination:
              kuma.io/service: echo
