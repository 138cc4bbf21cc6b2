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
      - path: {match: EXACT, value: /}
      filters:
      - requestHeader:
          set: [{name: x-set-one, value: '100%'}, {name: host, value: backend.example.com}]
          add: [{name: x-add, value: '%DOWNSTREAM_REMOTE_ADDRESS%'}]
          remove: [x-Gone]
      - requestHeader:
          set: [{name: x-set-two, value: second}]
      - responseHeader:
          set: [{name: x-kuma-test, value: value}]
          remove: [server]
      backends:
      - destination: {kuma.io/service: blue}
