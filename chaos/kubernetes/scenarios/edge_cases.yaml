# A second Service for the same port of the same pods.
apiVersion: v1
kind: Service
metadata: { name: demo-alias, namespace: kuma-demo }
spec:
  selector: { app: demo-app }
  ports: [{ port: 80, targetPort: 5000, appProtocol: http }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: alias }
spec:
  selectors: [{ match: { kuma.io/service: edge-gateway, port: http-8080 } }]
  conf:
    http:
      rules:
        - matches: [{ path: { match: EXACT, value: /alias } }]
          backends: [{ destination: { kuma.io/service: demo-alias_kuma-demo_svc_80 } }]
---
# A pod whose init container calls a mesh service.
apiVersion: v1
kind: Pod
metadata:
  name: init-client
  namespace: kuma-demo
  annotations: { kuma.io/sidecar-drain-time: 1s }
spec:
  terminationGracePeriodSeconds: 1
  initContainers:
    - { name: init, image: "registry.example.com/test/tools:1", command: [curl, -sf, --retry, "5", --retry-all-errors, "http://demo-app:5000"] }
  containers:
    - { name: app, image: "registry.example.com/test/tools:1", command: [sleep, infinity] }
---
# A gateway in a namespace with sidecar injection. Its pod is already a proxy and must not get a sidecar.
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: in-mesh-namespace, namespace: kuma-demo }
spec: { serviceType: ClusterIP, tags: { kuma.io/service: edge-gateway } }
