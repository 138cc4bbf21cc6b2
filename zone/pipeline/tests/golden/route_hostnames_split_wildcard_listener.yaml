# shows: routes errors
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
    tags: {host: any}
  - port: 8080
    protocol: HTTP
    hostname: '*.example.com'
    tags: {host: wild}
  - port: 8080
    protocol: HTTP
    hostname: own.example.com
    tags: {host: own}
---
type: MeshGatewayRoute
name: any
selectors:
- match: {kuma.io/service: edge-gateway, host: any}
conf:
  http:
    hostnames: []
    rules:
    - matches:
      - path: {match: EXACT, value: /any}
      backends:
      - destination: {kuma.io/service: blue}
---
type: MeshGatewayRoute
name: spread
selectors:
- match: {kuma.io/service: edge-gateway, host: any}
conf:
  http:
    hostnames: ['*.example.com','new.example.com']
    rules:
    - matches:
      - path: {match: EXACT, value: /spread}
      backends:
      - destination: {kuma.io/service: blue}
---
type: MeshGatewayRoute
name: wild
selectors:
- match: {kuma.io/service: edge-gateway, host: wild}
conf:
  http:
    hostnames: ['deep.own.example.com']
    rules:
    - matches:
      - path: {match: EXACT, value: /wild}
      backends:
      - destination: {kuma.io/service: blue}
---
type: MeshGatewayRoute
name: own
selectors:
- match: {kuma.io/service: edge-gateway, host: own}
conf:
  http:
    hostnames: ['*.example.com']
    rules:
    - matches:
      - path: {match: EXACT, value: /own}
      backends:
      - destination: {kuma.io/service: blue}
---
type: MeshGatewayRoute
name: not-own
selectors:
- match: {kuma.io/service: edge-gateway, host: own}
conf:
  http:
    hostnames: ['other.org']
    rules:
    - matches:
      - path: {match: EXACT, value: /never}
      backends:
      - destination: {kuma.io/service: blue}
