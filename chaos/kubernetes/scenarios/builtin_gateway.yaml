apiVersion: apps/v1
kind: Deployment
metadata: { name: redis, namespace: kuma-demo }
spec:
  selector: { matchLabels: { app: redis } }
  template:
    metadata:
      labels: { app: redis }
      annotations: { kuma.io/sidecar-drain-time: 1s }
    spec:
      containers:
        - name: redis
          image: registry.example.com/test/tools:1
          command: [redis-server, --protected-mode, "no", --save, ""]
          readinessProbe: { tcpSocket: { port: 6379 }, periodSeconds: 2 }
---
apiVersion: v1
kind: Service
metadata: { name: redis, namespace: kuma-demo }
spec:
  selector: { app: redis }
  ports: [{ port: 6379 }]
---
# A proxy serves one MeshGateway, so this one takes the place of `edge-gateway`.
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: tcp-gateway }
spec:
  selectors: [{ match: { kuma.io/service: edge-gateway } }]
  conf:
    listeners: [{ port: 8081, protocol: TCP, tags: { port: tcp/8081 } }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: tcp-gateway-route }
spec:
  selectors: [{ match: { kuma.io/service: edge-gateway, port: tcp/8081 } }]
  conf:
    tcp:
      rules: [{ backends: [{ destination: { kuma.io/service: redis_kuma-demo_svc_6379 } }] }]
