# shows: routes
# with: services http
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  http:
    rules:
    - matches: [{path: {match: EXACT, value: /}}]
      filters:
      - request_header:
          set: [{name: set-header-one, value: one}, {name: set-header-two, value: two}]
          add: [{name: more, value: one}, {name: more, value: two}]
          remove: [delete-another]
      - mirror: {percentage: 1, backend: {destination: {kuma.io/service: copy}}}
      - response_header: {add: [{name: x-shop, value: open}]}
      backends: [{destination: {kuma.io/service: web}}]
