apiVersion: torii.io/v1alpha1
kind: HTTPRouteFilter
metadata: {name: users, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: api}]
  pathRewrite:
    pattern: ^/api/users/([0-9]+)$
    substitution: /profiles/\1
