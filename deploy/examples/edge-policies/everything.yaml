apiVersion: v1
kind: Secret
metadata:
  name: gateway-keys
  namespace: shop
  labels: {torii.io/policy-data: "true"}
stringData:
  staff: example-key-0
---
apiVersion: torii.io/v1alpha1
kind: AuthenticationPolicy
metadata: {name: everything, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  exemptRoutes: [{kind: HTTPRoute, name: api}]
  apiKey:
    secretRef: {name: gateway-keys}
