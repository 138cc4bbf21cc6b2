# Two pods that respond with their names, behind every type of Service.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: web, namespace: kuma-demo }
spec:
  serviceName: web-headless
  replicas: 2
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: web } }
  template:
    metadata:
      labels: { app: web }
      annotations: { kuma.io/sidecar-drain-time: 1s }
    spec:
      containers:
        - name: app
          image: registry.example.com/test/tools:1
          command: [torii, demo-app, --address, "[::]:8000", --message, $(POD_NAME)]
          env: [{ name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
          readinessProbe: { httpGet: { port: 8000 }, periodSeconds: 2 }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: kuma-demo }
spec:
  type: LoadBalancer
  ipFamilyPolicy: RequireDualStack
  selector: { app: web }
  ports: [{ port: 80, targetPort: 8000, appProtocol: http }]
---
apiVersion: v1
kind: Service
metadata: { name: web-headless, namespace: kuma-demo }
spec:
  clusterIP: None
  selector: { app: web }
  ports: [{ port: 8000, appProtocol: http }]
---
apiVersion: v1
kind: Service
metadata: { name: web-alias, namespace: kuma-demo }
spec: { type: ExternalName, externalName: web.kuma-demo.svc.cluster.local }
---
apiVersion: v1
kind: Service
metadata: { name: web-any-zone, namespace: kuma-demo }
spec: { type: ExternalName, externalName: web.kuma-demo.svc.80.mesh }
---
apiVersion: v1
kind: Service
metadata: { name: web-manual, namespace: kuma-demo }
spec: { ports: [{ name: http, port: 80, appProtocol: http }] }
