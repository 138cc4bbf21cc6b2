# Resources of the global control plane.
type: Mesh
name: default
mtls: { enabledBackend: ca-1, backends: [{ name: ca-1, type: builtin }] }
meshServices: { mode: Everywhere }
skipCreatingInitialPolicies: ["*"]
---
# Kuma's default policies for sidecars, as an import brings them.
type: MeshTimeout
mesh: default
name: mesh-timeout-all-default
spec:
  targetRef: { kind: Mesh, proxyTypes: [Sidecar] }
  from:
    - targetRef: { kind: Mesh }
      default: { connectionTimeout: 10s, idleTimeout: 2h, http: { requestTimeout: 0s, streamIdleTimeout: 1h, maxStreamDuration: 0s } }
  to:
    - targetRef: { kind: Mesh }
      default: { connectionTimeout: 5s, idleTimeout: 1h, http: { requestTimeout: 15s, streamIdleTimeout: 30m } }
---
type: MeshRetry
mesh: default
name: mesh-retry-all-default
spec:
  targetRef: { kind: Mesh }
  to:
    - targetRef: { kind: Mesh }
      default:
        tcp: { maxConnectAttempt: 5 }
        http: { numRetries: 5, perTryTimeout: 16s, backOff: { baseInterval: 25ms, maxInterval: 250ms } }
        grpc: { numRetries: 5, perTryTimeout: 16s, backOff: { baseInterval: 25ms, maxInterval: 250ms } }
---
type: MeshTrafficPermission
mesh: default
name: allow-all
spec:
  from: [{ targetRef: { kind: Mesh }, default: { action: Allow } }]
---
type: MeshMultiZoneService
mesh: default
name: all-orders
spec:
  selector: { meshService: { matchLabels: { kuma.io/display-name: orders } } }
  ports: [{ port: 7003, appProtocol: http }]
---
type: MeshGateway
mesh: default
name: west-edge
selectors: [{ match: { kuma.io/service: west-edge } }]
conf: { listeners: [{ port: 8080, protocol: HTTP }] }
---
type: MeshHTTPRoute
mesh: default
name: west-edge
spec:
  targetRef: { kind: MeshGateway, name: west-edge }
  to:
    - targetRef: { kind: Mesh }
      rules:
        - matches: [{ path: { type: Exact, value: /tag } }]
          default: { backendRefs: [{ kind: MeshService, name: web_shop_svc_80 }] }
        - matches: [{ path: { type: Exact, value: /web } }]
          default: { backendRefs: [{ kind: MeshService, labels: { kuma.io/display-name: web }, port: 80 }] }
        - matches: [{ path: { type: Exact, value: /admin } }]
          default: { backendRefs: [{ kind: MeshService, labels: { kuma.io/display-name: admin }, port: 80 }] }
# Kubernetes objects
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: { kuma.io/sidecar-injection: enabled }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: shop }
spec:
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      containers:
        - name: app
          image: registry.example.com/test/tools:1
          command: [torii, demo-app, --address, "0.0.0.0:5000", --message, web]
          ports: [{ name: http, containerPort: 5000 }]
          readinessProbe: { httpGet: { port: http }, periodSeconds: 2 }
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: shop }
spec:
  selector: { app: web }
  ports: [{ port: 80, targetPort: http, appProtocol: http }]
---
apiVersion: v1
kind: Pod
metadata: { name: admin, namespace: shop, labels: { app: admin } }
spec:
  containers:
    - name: app
      image: registry.example.com/test/tools:1
      command: [torii, demo-app, --address, "0.0.0.0:5000", --message, admin]
      ports: [{ name: http, containerPort: 5000 }]
---
apiVersion: v1
kind: Service
metadata: { name: admin, namespace: shop }
spec:
  selector: { app: admin }
  ports: [{ port: 80, targetPort: http, appProtocol: http }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata: { name: deny-admin, namespace: shop, labels: { kuma.io/origin: zone } }
spec:
  targetRef: { kind: Dataplane, labels: { app: admin } }
  from: [{ targetRef: { kind: Mesh }, default: { action: Deny } }]
---
# Kuma's system namespace applies to all others.
apiVersion: kuma.io/v1alpha1
kind: MeshTrafficPermission
metadata: { name: deny-intruder, namespace: kuma-system, labels: { kuma.io/origin: zone } }
spec:
  targetRef: { kind: Dataplane, labels: { app: web } }
  from: [{ targetRef: { kind: MeshSubset, tags: { app: admin, kuma.io/zone: east } }, default: { action: Deny } }]
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: edge, namespace: shop }
spec: { replicas: 1, serviceType: LoadBalancer }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: edge, labels: { kuma.io/origin: zone } }
spec:
  selectors: [{ match: { kuma.io/service: edge_shop_svc } }]
  conf: { listeners: [{ port: 8080, protocol: HTTP }] }
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata: { name: edge, namespace: kuma-system, labels: { kuma.io/origin: zone } }
spec:
  targetRef: { kind: MeshGateway, name: edge }
  to:
    - targetRef: { kind: Mesh }
      rules:
        - matches: [{ path: { type: Exact, value: /web } }]
          default: { backendRefs: [{ kind: MeshService, name: web, namespace: shop, port: 80 }] }
        - matches: [{ path: { type: Exact, value: /admin } }]
          default: { backendRefs: [{ kind: MeshService, name: admin_shop_svc_80 }] }
        - matches: [{ path: { type: Exact, value: /orders } }]
          default: { backendRefs: [{ kind: MeshService, name: orders }] }
