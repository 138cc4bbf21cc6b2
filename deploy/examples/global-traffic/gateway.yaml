apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop, annotations: {kuma.io/mesh: shop}}
spec:
  gatewayClassName: torii-global
  listeners:
    - {name: http, protocol: HTTP, port: 8090}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example.com]
  rules:
    - backendRefs: [{name: web, port: 80}]
---
apiVersion: torii.io/v1alpha1
kind: GlobalTrafficPolicy
metadata: {name: edge, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
