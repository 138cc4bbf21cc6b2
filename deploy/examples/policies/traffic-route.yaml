# Routes the outbound traffic of sidecars. Has no effect on builtin gateways, which use MeshGatewayRoute.
type: TrafficRoute
mesh: default
name: split-backend
sources:
- match:
    kuma.io/service: '*'
destinations:
- match:
    kuma.io/service: backend
conf:
  loadBalancer:
    leastRequest:
      choiceCount: 8
  http:
  - match:
      path:
        prefix: /offers
    modify:
      path:
        rewritePrefix: /
      requestHeaders:
        add:
        - name: x-via
          value: offers
    destination:
      kuma.io/service: offers
  split:
  - weight: 90
    destination:
      kuma.io/service: backend
      version: v1
  - weight: 10
    destination:
      kuma.io/service: backend
      version: v2
