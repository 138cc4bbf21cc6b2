# shows: listeners clusters routes errors notes
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: /green}
      filters:
      - mirror: {percentage: 10, backend: {destination: {kuma.io/service: blue}}}
      backends:
      - destination: {kuma.io/service: green}
---
type: ProxyTemplate
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  imports: [gateway-proxy]
  modifications:
  - cluster: {operation: add, value: "name: extra\ntype: STATIC\nconnectTimeout: 2s\n"}
  - cluster: {operation: patch, match: {origin: gateway}, value: "connectTimeout: 9s\n"}
  - networkFilter: {operation: patch, match: {name: envoy.filters.network.http_connection_manager}, value: "name: envoy.filters.network.http_connection_manager\ntypedConfig:\n  '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager\n  streamIdleTimeout: 42s\n"}
  - virtualHost: {operation: patch, match: {routeConfigurationName: 'edge:HTTP:8080:*'}, value: "includeRequestAttemptCount: true\n"}
  - httpFilter: {operation: remove, match: {name: gzip-compress}}
