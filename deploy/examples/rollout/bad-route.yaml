# This route is valid, but it no longer matches /, which then gets 404.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules:
    - matches: [{path: {value: /shop}}]
      backendRefs: [{group: torii.io, kind: Host, name: localhost, port: 3000}]
      filters:
        - type: ResponseHeaderModifier
          responseHeaderModifier: {set: [{name: x-version, value: two}]}
