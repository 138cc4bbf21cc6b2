# shows: routes
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: REGEX, value: '^/api/v[0-9]+$'}}]
      backends: [{destination: {kuma.io/service: api}}]
    - matches: [{path: {match: REGEX, value: /match/.*}}]
      backends: [{destination: {kuma.io/service: copy}}]
    - matches: [{path: {match: EXACT, value: /match/baz}, method: GET}, {path: {match: EXACT, value: /match/bar}}]
      backends: [{destination: {kuma.io/service: web}}]
    - matches: [{path: {match: PREFIX, value: /match/baz}}]
      backends: [{destination: {kuma.io/service: pay}}]
    - matches:
      - {query_parameters: [{match: EXACT, name: q, value: one}]}
      - {query_parameters: [{match: EXACT, name: q, value: two}]}
      backends: [{destination: {kuma.io/service: web}}]
    - matches:
      - query_parameters: [{match: REGEX, name: a, value: '.*one'}, {match: REGEX, name: b, value: '.*two'}]
      backends: [{destination: {kuma.io/service: api}}]
