# shows: tables listeners errors notes
# form: per-prefix
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
# This form splits a host with 10 routes. The whole table stays for connections that drain.
type: MeshGatewayRoute
name: shop
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  http:
    hostnames: [shop.example]
    rules:
    - matches:
      - path: {match: EXACT, value: /cart/0}
      - path: {match: EXACT, value: /cart/1}
      - path: {match: EXACT, value: /cart/2}
      - path: {match: EXACT, value: /cart/3}
      - path: {match: EXACT, value: /cart/4}
      - path: {match: EXACT, value: /orders/0}
      - path: {match: EXACT, value: /orders/1}
      - path: {match: EXACT, value: /orders/2}
      - path: {match: EXACT, value: /orders/3}
      - path: {match: EXACT, value: /orders/4}
      filters: [{redirect: {scheme: https, hostname: new.example, statusCode: 301}}]
