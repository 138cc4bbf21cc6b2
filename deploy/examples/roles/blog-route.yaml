apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: www
  namespace: blog
spec:
  parentRefs: [{ name: shared, namespace: infra }]
  hostnames: [blog.example.com]
  rules:
    - backendRefs: [{ group: kuma.io, kind: MeshService, name: demo-app_kuma-demo_svc_5000 }]
