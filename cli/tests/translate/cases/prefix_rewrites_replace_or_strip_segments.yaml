# shows: routes
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /prefix/a}}]
      filters: [{rewrite: {replacePrefixMatch: /a}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: PREFIX, value: /other/a/}}]
      filters: [{redirect: {status_code: 302, path: {replacePrefixMatch: /a}}}]
    - matches: [{path: {match: PREFIX, value: /dropped}}]
      filters: [{rewrite: {replacePrefixMatch: /}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: PREFIX, value: /}}]
      filters: [{rewrite: {replacePrefixMatch: /root/b}}]
      backends: [{destination: {kuma.io/service: web}}]
