apiVersion: v1
kind: Secret
metadata:
  name: api-keys
  namespace: shop
  labels: {torii.io/policy-data: "true"}
stringData:
  mobile-app: example-key-1
  partner: example-key-2
---
apiVersion: torii.io/v1alpha1
kind: AuthenticationPolicy
metadata: {name: api, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: api}]
  apiKey:
    secretRef: {name: api-keys}
