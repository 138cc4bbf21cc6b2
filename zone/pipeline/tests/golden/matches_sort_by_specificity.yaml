# shows: routes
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
      - headers: [{match: PRESENT, name: X-Two}, {match: EXACT, name: X-One, value: one}]
      - headers: [{match: ABSENT, name: X-None}]
      - path: {match: REGEX, value: '/r.*'}
        query_parameters: [{match: REGEX, name: b, value: 'x+'}, {match: EXACT, name: a, value: y}]
      - path: {match: REGEX, value: '/longer.*'}
      - path: {match: PREFIX, value: /p}
      - path: {match: PREFIX, value: /p}
        method: POST
        headers: [{match: REGEX, name: X-One, value: '[0-9]'}]
      - path: {match: EXACT, value: /match/baz}
      - path: {match: EXACT, value: /match/bar}
      backends:
      - destination: {kuma.io/service: blue}
