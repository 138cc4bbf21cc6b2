# Shows every type of request match. Each rule returns its name in a response header.
type: MeshGateway
mesh: default
name: edge-gateway
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  listeners:
    - port: 8080
      protocol: HTTP
      tags:
        example: http-routes
---
type: MeshGatewayRoute
mesh: default
name: http-routes
selectors:
  - match:
      kuma.io/service: edge-gateway
      example: http-routes
conf:
  http:
    rules:
      - matches:
          - path:
              match: EXACT
              value: /exact
        filters:
          - responseHeader:
              set:
                - name: x-rule
                  value: exact
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          # Matches whole path segments: /prefix and /prefix/more, but not /prefixed.
          - path:
              match: PREFIX
              value: /prefix
        filters:
          - responseHeader:
              set:
                - name: x-rule
                  value: prefix
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          # Matches the entire path, excluding the query string.
          - path:
              match: REGEX
              value: /id/[0-9]+
        filters:
          - responseHeader:
              set:
                - name: x-rule
                  value: regex
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          - path:
              match: EXACT
              value: /exact
            method: DELETE
        filters:
          - responseHeader:
              set:
                - name: x-rule
                  value: method
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          # All of these headers must match.
          - path:
              match: PREFIX
              value: /headers
            headers:
              - match: EXACT
                name: x-user
                value: alice
              - match: REGEX
                name: x-version
                value: v[0-9]
              - match: PRESENT
                name: x-debug
              - match: ABSENT
                name: x-legacy
        filters:
          - responseHeader:
              set:
                - name: x-rule
                  value: headers
        backends:
          - destination:
              kuma.io/service: echo
      - matches:
          # Either of these matches is sufficient.
          - path:
              match: PREFIX
              value: /query
            query_parameters:
              - match: EXACT
                name: page
                value: last
          - path:
              match: PREFIX
              value: /query
            query_parameters:
              - match: REGEX
                name: page
                value: "[0-9]+"
        filters:
          - responseHeader:
              set:
                - name: x-rule
                  value: query
        backends:
          - destination:
              kuma.io/service: echo
