# Test gateway with every listener type. `wild` is a certificate for *.example.com.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP, tags: {host: shop}}
  - port: 8443
    protocol: HTTPS
    hostname: shop.example.com
    tls: {mode: TERMINATE, certificates: [{secret: wild}]}
    tags: {host: shop}
  - port: 8443
    protocol: HTTPS
    hostname: blog.example.com
    tls: {mode: TERMINATE, certificates: [{secret: wild}]}
    tags: {host: blog}
  - port: 8443
    protocol: HTTPS
    hostname: '*.example.com'
    tls: {mode: TERMINATE, certificates: [{secret: wild}]}
    tags: {host: rest}
  # For clients behind a load balancer that uses the PROXY protocol.
  - port: 9443
    protocol: HTTPS
    tls: {mode: TERMINATE, certificates: [{secret: wild}]}
    tags: {host: shop}
  - {port: 8025, protocol: TCP, tags: {port: mail}}
  - {port: 8306, protocol: TCP, tags: {port: database}}
  - {port: 8026, protocol: TCP, tags: {port: counter}}
  - port: 8465
    protocol: TLS
    tls: {mode: TERMINATE, certificates: [{secret: wild}]}
    tags: {port: mail}
---
type: MeshGatewayRoute
mesh: default
name: edge-gateway-route
selectors:
- match: {kuma.io/service: edge-gateway, host: shop}
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      backends: [{destination: {kuma.io/service: shop}}]
    - matches: [{path: {match: PREFIX, value: /chat}}]
      backends: [{destination: {kuma.io/service: chat}}]
    - matches: [{path: {match: PREFIX, value: /half}}]
      backends: [{destination: {kuma.io/service: half}}]
    - matches: [{path: {match: PREFIX, value: /updated}}]
      backends: [{destination: {kuma.io/service: updated}}]
    - matches: [{path: {match: PREFIX, value: /named}}]
      backends: [{destination: {kuma.io/service: named}}]
    - matches: [{path: {match: PREFIX, value: /third}}]
      backends: [{destination: {kuma.io/service: third}}]
    - matches: [{path: {match: PREFIX, value: /far}}]
      backends: [{destination: {kuma.io/service: far}}]
    - matches: [{path: {match: PREFIX, value: /bank}}]
      backends: [{destination: {kuma.io/service: bank}}]
    - matches: [{path: {match: PREFIX, value: /refused}}]
      backends: [{destination: {kuma.io/service: refuser}}]
    - matches: [{path: {match: PREFIX, value: /events}}]
      backends: [{destination: {kuma.io/service: events}}]
    - matches: [{path: {match: PREFIX, value: /demo.Limited}}]
      backends: [{destination: {kuma.io/service: limited}}]
    - matches: [{path: {match: PREFIX, value: /strict}}]
      filters: [{responseHeader: {set: [{name: strict-transport-security, value: max-age=3600}]}}]
      backends: [{destination: {kuma.io/service: shop}}]
    - matches: [{path: {match: PREFIX, value: /demo.Greeter}}]
      backends: [{destination: {kuma.io/service: greeter}}]
    - matches: [{path: {match: EXACT, value: /moved}}]
      filters:
      - redirect: {scheme: https, hostname: shop.example.com, port: 8443, status_code: 302, path: {replaceFull: /a}}
    - matches: [{path: {match: EXACT, value: /blog}}]
      filters:
      - redirect: {scheme: https, hostname: blog.example.com, port: 8443, status_code: 302, path: {replaceFull: /a}}
    - matches: [{path: {match: PREFIX, value: /login}}]
      filters:
      - redirect: {scheme: https, status_code: 301}
---
type: MeshGatewayRoute
mesh: default
name: blog
selectors:
- match: {kuma.io/service: edge-gateway, host: blog}
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      backends: [{destination: {kuma.io/service: blog}}]
---
type: MeshGatewayRoute
mesh: default
name: rest
selectors:
- match: {kuma.io/service: edge-gateway, host: rest}
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      backends: [{destination: {kuma.io/service: greeter}}]
---
type: MeshGatewayRoute
mesh: default
name: mail
selectors:
- match: {kuma.io/service: edge-gateway, port: mail}
conf:
  tcp:
    rules:
    - backends: [{destination: {kuma.io/service: mail}}]
---
type: MeshGatewayRoute
mesh: default
name: database
selectors:
- match: {kuma.io/service: edge-gateway, port: database}
conf:
  tcp:
    rules:
    - backends: [{destination: {kuma.io/service: database}}]
---
type: MeshGatewayRoute
mesh: default
name: counter
selectors:
- match: {kuma.io/service: edge-gateway, port: counter}
conf:
  tcp:
    rules:
    - backends: [{destination: {kuma.io/service: counter}}]
---
# This service passes health checks only if they set the expected Host header.
type: HealthCheck
mesh: default
name: named
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: named}}]
conf:
  interval: 1s
  timeout: 5s
  unhealthyThreshold: 3
  healthyThreshold: 1
  failTrafficOnPanic: true
  http:
    path: /healthy
    expectedStatuses: [200]
    requestHeadersToAdd: [{append: false, header: {key: Host, value: named.example.com}}]
---
type: HealthCheck
mesh: default
name: third
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: third}}]
conf: {interval: 1s, timeout: 5s, unhealthyThreshold: 3, healthyThreshold: 1, tcp: {}}
---
type: RateLimit
mesh: default
name: limited
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: limited}}]
conf: {http: {requests: 1, interval: 1h}}
---
type: Timeout
mesh: default
name: bank
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: bank}}]
conf: {http: {requestTimeout: 60s}}
---
type: Timeout
mesh: default
name: events
sources: [{match: {kuma.io/service: edge-gateway}}]
destinations: [{match: {kuma.io/service: events}}]
conf: {http: {requestTimeout: 0s}}
---
type: ProxyTemplate
mesh: default
name: behind-a-load-balancer
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  imports: [gateway-proxy]
  modifications:
  - listener:
      operation: patch
      match: {name: 'edge-gateway:HTTPS:9443'}
      value: |
        listenerFilters:
        - name: envoy.filters.listener.proxy_protocol
          typedConfig:
            '@type': type.googleapis.com/envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol
  - networkFilter:
      operation: patch
      match: {name: envoy.filters.network.http_connection_manager, listenerName: 'edge-gateway:HTTPS:9443'}
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          commonHttpProtocolOptions: {headersWithUnderscoresAction: ALLOW}
