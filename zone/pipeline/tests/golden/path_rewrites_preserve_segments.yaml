# shows: routes errors
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /prefix/a/}
      filters:
      - rewrite: {replacePrefixMatch: /a, hostToBackendHostname: true}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: PREFIX, value: /top}
      - path: {match: EXACT, value: /exact}
      filters:
      - rewrite: {replacePrefixMatch: /}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: PREFIX, value: /}
      filters:
      - rewrite: {replacePrefixMatch: /root/}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: REGEX, value: '/old/[0-9]+'}
      filters:
      - rewrite: {replaceFull: '/a\1b'}
      backends:
      - destination: {kuma.io/service: blue}
