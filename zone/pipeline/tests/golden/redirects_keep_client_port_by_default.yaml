# shows: routes uses errors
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
      - path: {match: PREFIX, value: /secure}
      filters:
      - redirect: {scheme: https, port: 8443, status_code: 301}
    - matches:
      - path: {match: EXACT, value: /moved}
      filters:
      - redirect: {hostname: example.com, status_code: 308, path: {replaceFull: /new}}
    - matches:
      - path: {match: PREFIX, value: /docs}
      filters:
      - redirect: {status_code: 302, path: {replacePrefixMatch: /manual/}}
