# shows: routes errors notes
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  listeners: [{port: 8080, protocol: HTTP}]
---
type: MeshHTTPRoute
name: shop
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    hostnames: [shop.example.com]
    rules:
    - matches:
      - path: {type: PathPrefix, value: /api}
        method: POST
        headers: [{type: Prefix, name: x-client, value: mobile}]
        queryParams: [{type: RegularExpression, name: page, value: '[0-9]+'}]
      default:
        filters:
        - {type: URLRewrite, urlRewrite: {hostname: inner.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}
        - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-a, value: '1'}], remove: [x-b]}}
        - {type: RequestMirror, requestMirror: {percentage: '2.5', backendRef: {kind: MeshService, name: green}}}
        backendRefs: [{kind: MeshService, name: blue}]
    - matches: [{path: {type: Exact, value: /old}}]
      default:
        filters:
        - {type: RequestRedirect, requestRedirect: {statusCode: 301, path: {type: ReplaceFullPath, replaceFullPath: /new}}}
