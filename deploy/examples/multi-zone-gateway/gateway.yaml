# The gateway, route and permission of docs/tutorials/multi-zone-gateway.md.
type: MeshGateway
mesh: stock
name: stock-gateway
selectors:
  - match:
      kuma.io/service: stock-gateway
conf:
  listeners:
    - port: 8095
      protocol: HTTP
---
type: MeshHTTPRoute
mesh: stock
name: orders
spec:
  targetRef:
    kind: MeshGateway
    name: stock-gateway
  to:
    - targetRef:
        kind: Mesh
      rules:
        - matches:
            - path:
                type: PathPrefix
                value: /
          default:
            backendRefs:
              - kind: MeshService
                name: orders
---
type: MeshTrafficPermission
mesh: stock
name: orders
spec:
  targetRef:
    kind: Dataplane
    labels:
      app: orders
  rules:
    - default:
        allow:
          - spiffeID:
              type: Exact
              value: spiffe://stock/stock-gateway
