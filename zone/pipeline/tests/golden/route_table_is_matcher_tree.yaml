# shows: tables errors notes
# includes: gateway_api
# form: tree
type: Gateway
name: edge.ns
spec:
  gatewayClassName: torii
  listeners:
  - {name: http, port: 8080, protocol: HTTP}
---
# A tree needs 100 routes. Rules without backends keep the snapshot short.
type: HTTPRoute
name: shop.ns
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches:
    - path: {type: Exact, value: /cart/0}
    - path: {type: Exact, value: /cart/1}
    - path: {type: Exact, value: /cart/2}
    - path: {type: Exact, value: /cart/3}
    - path: {type: Exact, value: /cart/4}
    - path: {type: Exact, value: /cart/5}
    - path: {type: Exact, value: /cart/6}
    - path: {type: Exact, value: /cart/7}
    - path: {type: Exact, value: /cart/8}
    - path: {type: Exact, value: /cart/9}
    - path: {type: Exact, value: /cart/10}
    - path: {type: Exact, value: /cart/11}
    - path: {type: Exact, value: /cart/12}
    - path: {type: Exact, value: /cart/13}
    - path: {type: Exact, value: /cart/14}
    - path: {type: Exact, value: /cart/15}
    - path: {type: Exact, value: /cart/16}
    - path: {type: Exact, value: /cart/17}
    - path: {type: Exact, value: /cart/18}
    - path: {type: Exact, value: /cart/19}
    - path: {type: Exact, value: /cart/20}
    - path: {type: Exact, value: /cart/21}
    - path: {type: Exact, value: /cart/22}
    - path: {type: Exact, value: /cart/23}
    - path: {type: Exact, value: /cart/24}
    - path: {type: Exact, value: /cart/25}
    - path: {type: Exact, value: /cart/26}
    - path: {type: Exact, value: /cart/27}
    - path: {type: Exact, value: /cart/28}
    - path: {type: Exact, value: /cart/29}
    - path: {type: Exact, value: /cart/30}
    - path: {type: Exact, value: /cart/31}
    - path: {type: Exact, value: /cart/32}
    - path: {type: Exact, value: /cart/33}
    - path: {type: Exact, value: /cart/34}
    - path: {type: Exact, value: /cart/35}
    - path: {type: Exact, value: /cart/36}
    - path: {type: Exact, value: /cart/37}
    - path: {type: Exact, value: /cart/38}
    - path: {type: Exact, value: /cart/39}
    - path: {type: Exact, value: /cart/40}
    - path: {type: Exact, value: /cart/41}
    - path: {type: Exact, value: /cart/42}
    - path: {type: Exact, value: /cart/43}
    - path: {type: Exact, value: /cart/44}
    - path: {type: Exact, value: /cart/45}
    - path: {type: Exact, value: /cart/46}
    - path: {type: Exact, value: /cart/47}
    - path: {type: Exact, value: /cart/48}
  - matches:
    - path: {type: Exact, value: /orders/0}
    - path: {type: Exact, value: /orders/1}
    - path: {type: Exact, value: /orders/2}
    - path: {type: Exact, value: /orders/3}
    - path: {type: Exact, value: /orders/4}
    - path: {type: Exact, value: /orders/5}
    - path: {type: Exact, value: /orders/6}
    - path: {type: Exact, value: /orders/7}
    - path: {type: Exact, value: /orders/8}
    - path: {type: Exact, value: /orders/9}
    - path: {type: Exact, value: /orders/10}
    - path: {type: Exact, value: /orders/11}
    - path: {type: Exact, value: /orders/12}
    - path: {type: Exact, value: /orders/13}
    - path: {type: Exact, value: /orders/14}
    - path: {type: Exact, value: /orders/15}
    - path: {type: Exact, value: /orders/16}
    - path: {type: Exact, value: /orders/17}
    - path: {type: Exact, value: /orders/18}
    - path: {type: Exact, value: /orders/19}
    - path: {type: Exact, value: /orders/20}
    - path: {type: Exact, value: /orders/21}
    - path: {type: Exact, value: /orders/22}
    - path: {type: Exact, value: /orders/23}
    - path: {type: Exact, value: /orders/24}
    - path: {type: Exact, value: /orders/25}
    - path: {type: Exact, value: /orders/26}
    - path: {type: Exact, value: /orders/27}
    - path: {type: Exact, value: /orders/28}
    - path: {type: Exact, value: /orders/29}
    - path: {type: Exact, value: /orders/30}
    - path: {type: Exact, value: /orders/31}
    - path: {type: Exact, value: /orders/32}
    - path: {type: Exact, value: /orders/33}
    - path: {type: Exact, value: /orders/34}
    - path: {type: Exact, value: /orders/35}
    - path: {type: Exact, value: /orders/36}
    - path: {type: Exact, value: /orders/37}
    - path: {type: Exact, value: /orders/38}
    - path: {type: Exact, value: /orders/39}
    - path: {type: Exact, value: /orders/40}
    - path: {type: Exact, value: /orders/41}
    - path: {type: Exact, value: /orders/42}
    - path: {type: Exact, value: /orders/43}
    - path: {type: Exact, value: /orders/44}
    - path: {type: Exact, value: /orders/45}
    - path: {type: Exact, value: /orders/46}
    - path: {type: Exact, value: /orders/47}
    - path: {type: Exact, value: /orders/48}
  - matches: [{path: {type: RegularExpression, value: '.*\.png'}}]
  - {matches: [{path: {type: PathPrefix, value: /}}], backendRefs: [{name: shop, port: 80}]}
