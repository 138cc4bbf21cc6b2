apiVersion: torii.io/v1alpha1
kind: AuthorizationPolicy
metadata: {name: admins, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: api}]
  allow:
    - claims: [{claim: [groups], anyOf: [admin]}]
