apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: shared
  namespace: infra
spec:
  gatewayClassName: torii-global
  listeners:
    - name: http
      port: 8090
      protocol: HTTP
      allowedRoutes:
        namespaces: { from: All }
---
# Lets the routes of team blog use the demo's backend, which is in another namespace.
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata:
  name: blog
  namespace: kuma-demo
spec:
  from: [{ group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: blog }]
  to: [{ group: kuma.io, kind: MeshService }]
