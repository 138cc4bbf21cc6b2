apiVersion: torii.io/v1alpha1
kind: AuthorizationPolicy
metadata: {name: office, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  exemptRoutes: [{kind: HTTPRoute, name: api}]
  sourceIPs:
    allow: [127.0.0.0/30]
    deny: [127.0.0.2]
