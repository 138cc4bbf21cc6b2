# Two listeners behind load balancers. The ProxyTemplate configures how each listener gets the original client details.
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
    - port: 8081
      protocol: HTTP
      tags:
        example: balancer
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
type: ProxyTemplate
mesh: default
name: behind-a-load-balancer
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  imports:
    - gateway-proxy
  modifications:
    - networkFilter:
        operation: patch
        match:
          name: envoy.filters.network.http_connection_manager
          listenerName: edge-gateway:HTTP:8080
        value: |
          name: envoy.filters.network.http_connection_manager
          typedConfig:
            '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
            # Number of load balancers in front of the gateway.
            xffNumTrustedHops: 1
    - listener:
        operation: patch
        match:
          name: edge-gateway:HTTP:8081
        value: |
          listenerFilters:
            - name: envoy.filters.listener.proxy_protocol
              typedConfig:
                '@type': type.googleapis.com/envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol
