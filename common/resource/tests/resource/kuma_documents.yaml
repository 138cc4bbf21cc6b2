# Typical Kuma documents in Universal and Kubernetes format. Every version must accept them unchanged.
type: Dataplane
mesh: default
name: edge-1
networking:
  address: 127.0.0.1
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge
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
      hostname: shop.example.com
      tags:
        port: http-8080
---
type: MeshGatewayRoute
mesh: default
name: edge-shop
selectors:
  - match:
      kuma.io/service: edge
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
name: edge-tcp
selectors:
  - match:
      kuma.io/service: edge
conf:
  listeners:
    - port: 6379
      protocol: TCP
      tags:
        port: tcp/6379
---
type: MeshGatewayRoute
mesh: default
name: edge-cache
selectors:
  - match:
      kuma.io/service: edge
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
  name: edge
spec:
  selectors:
    - match:
        kuma.io/service: edge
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
  name: internal-gateway
spec:
  selectors:
    - match:
        kuma.io/service: internal-gateway
  conf:
    listeners:
      - port: 8080
        protocol: HTTP
        crossMesh: true
        hostname: shop.mesh
---
apiVersion: kuma.io/v1alpha1
kind: MeshOpenTelemetryBackend
metadata:
  name: node-collector
  labels:
    kuma.io/mesh: default
