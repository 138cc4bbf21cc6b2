type: ProxyTemplate
mesh: default
name: edge
selectors:
- match:
    kuma.io/service: edge-gateway
conf:
  # A ProxyTemplate replaces the default template. Without this import, the gateway has no listeners.
  imports:
  - gateway-proxy
  modifications:
  - networkFilter:
      operation: patch
      match:
        name: envoy.filters.network.http_connection_manager
        origin: gateway
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          serverName: edge
  - cluster:
      operation: add
      value: |
        name: extra
        type: STATIC
        connectTimeout: 1s
