# Two listeners behind load balancers. A ClientTrafficPolicy configures how each listener gets the original client details.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        example: balancer
        balancer: http
    - port: 8081
      protocol: HTTP
      tags:
        example: balancer
        balancer: tcp
---
type: MeshGatewayRoute
mesh: default
name: behind-a-load-balancer
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: balancer
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: /
        backends:
          - destination:
              kuma.io/service: echo
---
apiVersion: torii.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {name: http-balancer}
spec:
  targetRefs: [{kind: MeshGateway, name: edge-gateway, tags: {balancer: http}}]
  clientAddress: {trustedSources: [127.0.0.0/8], forwardedForHops: 1}
---
apiVersion: torii.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {name: tcp-balancer}
spec:
  targetRefs: [{kind: MeshGateway, name: edge-gateway, tags: {balancer: tcp}}]
  clientAddress: {trustedSources: [127.0.0.0/8], proxyProtocol: true}
