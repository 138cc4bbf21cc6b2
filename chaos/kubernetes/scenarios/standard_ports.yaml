# Modeled on the Gateway API conformance backends: an image without a command, and Secret keys mapped to file names.
apiVersion: apps/v1
kind: Deployment
metadata: { name: echo, namespace: kuma-demo }
spec:
  replicas: 2
  selector: { matchLabels: { app: echo } }
  template:
    metadata:
      labels: { app: echo }
      annotations: { kuma.io/sidecar-drain-time: 1s }
    spec:
      containers:
        - name: echo
          image: registry.example.com/test/tools:1
          args: [demo-app, --address, "[::]:3000", --message, echo]
          volumeMounts: [{ name: certificate, mountPath: /etc/certificate }]
      volumes:
        - name: certificate
          secret: { secretName: echo, items: [{ key: tls.crt, path: crt }] }
---
apiVersion: v1
kind: Service
metadata: { name: echo, namespace: kuma-demo }
spec:
  selector: { app: echo }
  ports: [{ port: 8080, targetPort: 3000, appProtocol: http }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: one }
spec:
  selectors: [{ match: { kuma.io/service: one } }]
  conf:
    listeners:
      - { port: 80, protocol: HTTP, hostname: foo.example.com }
      - port: 443
        protocol: HTTPS
        hostname: foo.example.com
        tls: { mode: TERMINATE, certificates: [{ secret: ports }] }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: one }
spec:
  selectors: [{ match: { kuma.io/service: one } }]
  conf:
    http:
      rules:
        - matches: [{ path: { match: EXACT, value: /one } }]
          backends: [{ destination: { kuma.io/service: echo_kuma-demo_svc_8080 } }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: one, namespace: default }
spec: { tags: { kuma.io/service: one } }
