# Typical Kuma documents in Universal and Kubernetes format. Every version must accept them unchanged.
type: Dataplane
mesh: default
name: door-1
networking:
  address: 127.0.0.1
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: door
---
type: MeshGateway
mesh: default
name: door
selectors:
  - match:
      kuma.io/service: door
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      hostname: shop.example.com
      tags:
        port: http-8080
---
type: MeshGatewayRoute
mesh: default
name: door-shop
selectors:
  - match:
      kuma.io/service: door
      port: http-8080
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: shop_web_svc_80
---
type: MeshGateway
mesh: default
name: door-tcp
selectors:
  - match:
      kuma.io/service: door
conf:
  listeners:
    - port: 6379
      protocol: TCP
      tags:
        port: tcp/6379
---
type: MeshGatewayRoute
mesh: default
name: door-cache
selectors:
  - match:
      kuma.io/service: door
      port: tcp/6379
conf:
  tcp:
    rules:
      - backends:
          - destination:
              kuma.io/service: cache_web_svc_6379
---
type: Dataplane
mesh: default
name: api-gateway-1
networking:
  address: 10.0.0.1
  gateway:
    type: DELEGATED
    tags:
      kuma.io/service: api-gateway
  outbound:
    - port: 20000
      tags:
        kuma.io/service: orders
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata:
  name: door
spec:
  selectors:
    - match:
        kuma.io/service: door
  conf:
    listeners:
      - port: 8080
        protocol: HTTP
        hostname: shop.example.com
        tags:
          port: http-8080
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata:
  name: inner-door
spec:
  selectors:
    - match:
        kuma.io/service: inner-door
  conf:
    listeners:
      - port: 8080
        protocol: HTTP
        crossMesh: true
        hostname: shop.mesh
