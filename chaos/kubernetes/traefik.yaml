# Traefik as a delegated gateway: an ingress controller with a sidecar that leaves inbound traffic alone.
apiVersion: v1
kind: Namespace
metadata:
  name: traefik
  labels: { kuma.io/sidecar-injection: enabled }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: traefik }
rules:
  - apiGroups: ["", discovery.k8s.io, networking.k8s.io]
    resources: [configmaps, endpointslices, ingressclasses, ingresses, namespaces, nodes, secrets, services]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: traefik }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik }
subjects: [{ kind: ServiceAccount, name: default, namespace: traefik }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: traefik, namespace: traefik }
spec:
  selector: { matchLabels: { app: traefik } }
  template:
    metadata:
      labels: { app: traefik }
      annotations: { kuma.io/gateway: enabled, kuma.io/sidecar-drain-time: 1s }
    spec:
      containers:
        - name: traefik
          image: registry.example.com/test/traefik:1
          args:
            - --entrypoints.web.address=:8000
            - --providers.kubernetesingress.allowExternalNameServices=true
            - --global.checkNewVersion=false
          readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 2 }
---
apiVersion: v1
kind: Service
metadata: { name: traefik, namespace: traefik }
spec:
  type: LoadBalancer
  selector: { app: traefik }
  ports: [{ port: 80, targetPort: 8000 }]
---
# Reaches a service in any zone. Traefik needs the port, and the sidecar accepts port 80 for every `.mesh` hostname.
apiVersion: v1
kind: Service
metadata: { name: any-zone, namespace: traefik }
spec:
  type: ExternalName
  externalName: demo-app.kuma-demo.svc.5000.mesh
  ports: [{ port: 80 }]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: any-zone, namespace: traefik }
spec:
  rules:
    - host: any-zone.example.com
      http:
        paths: [{ path: /, pathType: Prefix, backend: { service: { name: any-zone, port: { number: 80 } } } }]
