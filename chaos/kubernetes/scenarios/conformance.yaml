apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: suite, namespace: default }
spec: { tags: { kuma.io/service: suite } }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: suite }
spec:
  selectors: [{ match: { kuma.io/service: suite } }]
  conf:
    listeners:
      - { port: 80, protocol: HTTP, tags: { for: http } }
      - { port: 443, protocol: TLS, hostname: foo.example.com, tls: { mode: PASSTHROUGH }, tags: { for: tls } }
      - { port: 3000, protocol: TCP, tags: { for: tcp } }
---
apiVersion: kuma.io/v1alpha1
kind: ExternalService
mesh: default
metadata: { name: suite-grpc }
spec:
  tags: { kuma.io/service: suite-grpc, kuma.io/protocol: grpc }
  networking: { address: "grpc-infra-backend-v1.gateway-conformance-infra.svc.cluster.local:8080" }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: suite-grpc }
spec:
  selectors: [{ match: { kuma.io/service: suite, for: http } }]
  conf:
    http:
      rules:
        - matches: [{ path: { match: PREFIX, value: /gateway_api_conformance.echo_basic.grpcecho.GrpcEcho } }]
          backends: [{ destination: { kuma.io/service: suite-grpc } }]
---
apiVersion: kuma.io/v1alpha1
kind: ExternalService
mesh: default
metadata: { name: suite-tls }
spec:
  tags: { kuma.io/service: suite-tls, kuma.io/protocol: tcp }
  networking: { address: "tls-backend.gateway-conformance-infra.svc.cluster.local:443" }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: suite-tls }
spec:
  selectors: [{ match: { kuma.io/service: suite, for: tls } }]
  conf: { tcp: { rules: [{ backends: [{ destination: { kuma.io/service: suite-tls } }] }] } }
---
apiVersion: kuma.io/v1alpha1
kind: ExternalService
mesh: default
metadata: { name: suite-tcp }
spec:
  tags: { kuma.io/service: suite-tcp, kuma.io/protocol: tcp }
  networking: { address: "tcp-backend.gateway-conformance-infra.svc.cluster.local:3000" }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: suite-tcp }
spec:
  selectors: [{ match: { kuma.io/service: suite, for: tcp } }]
  conf: { tcp: { rules: [{ backends: [{ destination: { kuma.io/service: suite-tcp } }] }] } }
---
# For each backend
apiVersion: kuma.io/v1alpha1
kind: ExternalService
mesh: default
metadata: { name: NAME }
spec:
  tags: { kuma.io/service: NAME, kuma.io/protocol: http }
  networking: { address: "NAME.NAMESPACE.svc.cluster.local:8080" }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata: { name: NAME }
spec:
  selectors: [{ match: { kuma.io/service: suite, for: http } }]
  conf:
    http:
      rules:
        - matches: [{ path: { match: PREFIX, value: /NAME } }]
          backends: [{ destination: { kuma.io/service: NAME } }]
