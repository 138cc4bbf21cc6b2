apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: shop
  namespace: kuma-demo
spec:
  parentRefs:
    - name: edge
  hostnames: [shop.example.com]
  rules:
    - backendRefs:
        - name: demo-app
          port: 5000
