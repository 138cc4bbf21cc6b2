apiVersion: torii.io/v1alpha1
kind: AuthorizationPolicy
metadata: {name: office, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: admin}]
  sourceIPs:
    allow: [127.0.0.0/30]
    deny: [127.0.0.2]
