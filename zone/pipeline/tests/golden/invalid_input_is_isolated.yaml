# shows: routes runtimes errors uses
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - port: 8080
    protocol: HTTP
  - port: 8443
    protocol: HTTPS
    hostname: tls.example.com
    tls:
      mode: TERMINATE
      certificates: [{secret: cert}]
  - port: 9000
    protocol: TCP
  - port: 8081
    protocol: HTTP
    hostname: twice.example.com
  - port: 8081
    protocol: HTTP
    hostname: twice.example.com
---
type: MeshGatewayRoute
name: bad
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    hostnames: [good.example.com, 'bad host']
    rules:
    - matches:
      - path: {match: REGEX, value: '['}
      - path: {match: EXACT, value: /good-match}
      backends:
      - destination: {kuma.io/service: blue}
      - destination: {version: v1}
    - matches:
      - path: {match: EXACT, value: /no-such-code}
      filters:
      - redirect: {status_code: 304}
    - matches:
      - path: {match: EXACT, value: /host-in-add}
      filters:
      - requestHeader: {add: [{name: HOST, value: x}], remove: [':path']}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: relative}
      backends:
      - destination: {kuma.io/service: blue}
    - matches:
      - path: {match: EXACT, value: /nothing}
    - matches:
      - headers: [{match: REGEX, name: x, value: '(?<a'}]
      backends:
      - destination: {kuma.io/service: blue}
---
type: MeshGatewayRoute
name: good
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: EXACT, value: /good-route}
      backends:
      - destination: {kuma.io/service: blue}
