apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata:
  name: cross-mesh-gateway
spec:
  selectors:
    - match:
        kuma.io/service: cross-mesh-gateway
  conf:
    listeners:
      - port: 8080
        protocol: HTTP
        crossMesh: true
        hostname: default.mesh
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: cross-mesh-gateway }
spec:
  selectors: [{ match: { kuma.io/service: cross-mesh-gateway } }]
  conf:
    http:
      rules:
        - matches: [{ path: { match: PREFIX, value: / } }]
          backends: [{ destination: { kuma.io/service: demo-app_kuma-demo_svc_5000 } }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata:
  name: cross-mesh-gateway
  namespace: default
  annotations: { kuma.io/sidecar-drain-time: 1s }
spec: { serviceType: ClusterIP, tags: { kuma.io/service: cross-mesh-gateway } }
---
apiVersion: v1
kind: Namespace
metadata:
  name: other
  labels: { kuma.io/mesh: other }
