# A gateway and its route in Kuma's Kubernetes format, and a backend application with an injected sidecar.
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata:
  name: edge-gateway
  namespace: default
spec:
  replicas: 1
  serviceType: LoadBalancer
  tags:
    kuma.io/service: edge-gateway
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata:
  name: edge-gateway
spec:
  selectors:
    - match:
        kuma.io/service: edge-gateway
  conf:
    listeners:
      - port: 8080
        protocol: HTTP
        hostname: foo.example.com
        tags:
          port: http-8080
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata:
  name: edge-gateway-route
spec:
  selectors:
    - match:
        kuma.io/service: edge-gateway
        port: http-8080
  conf:
    http:
      rules:
        - matches:
            # An exact match, so that scenarios can use other paths to detect when a new route is served.
            - path:
                match: EXACT
                value: /
          backends:
            - destination:
                kuma.io/service: demo-app_kuma-demo_svc_5000
---
apiVersion: v1
kind: Namespace
metadata:
  name: kuma-demo
  labels:
    kuma.io/sidecar-injection: enabled
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: demo-app
  namespace: kuma-demo
spec:
  replicas: 1
  selector: { matchLabels: { app: demo-app } }
  template:
    metadata:
      labels: { app: demo-app }
      annotations: { kuma.io/sidecar-drain-time: 5s }
    spec:
      containers:
        - name: app
          image: registry.example.com/test/tools:1
          command: [torii, demo-app, --address, "[::]:5000", --message, first]
          ports: [{ name: http, containerPort: 5000 }]
          readinessProbe: { httpGet: { port: http }, periodSeconds: 1 }
---
apiVersion: v1
kind: Service
metadata:
  name: demo-app
  namespace: kuma-demo
spec:
  selector: { app: demo-app }
  ports: [{ port: 5000, targetPort: http, appProtocol: http }]
