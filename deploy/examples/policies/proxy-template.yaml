# Modifies a proxy's Envoy configuration directly. Its imports replace those of the default template.
type: ProxyTemplate
mesh: default
name: edge
selectors:
- match:
    kuma.io/service: edge-gateway
conf:
  imports:
  - gateway-proxy
  modifications:
  - cluster:
      operation: patch
      match:
        origin: gateway
      value: |
        connectTimeout: 1500ms
  - networkFilter:
      operation: patch
      match:
        name: envoy.filters.network.http_connection_manager
        origin: gateway
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          streamIdleTimeout: 1h
  - httpFilter:
      operation: addBefore
      match:
        name: envoy.filters.http.router
      value: |
        name: envoy.filters.http.buffer
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer
          maxRequestBytes: 1048576
