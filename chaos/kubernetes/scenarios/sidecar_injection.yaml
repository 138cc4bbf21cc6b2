# A Job that calls a mesh service and exits.
apiVersion: batch/v1
kind: Job
metadata:
  name: mesh-client
  namespace: kuma-demo
spec:
  template:
    metadata:
      annotations: { kuma.io/sidecar-drain-time: 1s }
    spec:
      restartPolicy: OnFailure
      containers:
        - name: mesh-client
          image: mesh-client
          command: [curl, -sf, "http://demo-app.kuma-demo.svc.5000.mesh"]
---
# An API gateway, and the ExternalName Service through which it reaches a mesh service in any zone.
apiVersion: v1
kind: Service
metadata:
  name: shop
  namespace: default
spec:
  type: ExternalName
  externalName: demo-app.kuma-demo.svc.5000.mesh
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api-gateway
  namespace: default
spec:
  selector: { matchLabels: { app: api-gateway } }
  template:
    metadata:
      labels: { app: api-gateway, kuma.io/sidecar-injection: enabled }
      annotations: { kuma.io/gateway: enabled, kuma.io/sidecar-drain-time: 5s }
    spec:
      containers:
        - name: gateway
          image: api-gateway
          command: [api-gateway, "http://shop.default.svc"]
          readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 1 }
---
apiVersion: v1
kind: Service
metadata:
  name: api-gateway
  namespace: default
spec:
  type: LoadBalancer
  selector: { app: api-gateway }
  ports: [{ port: 80, targetPort: 8000 }]
