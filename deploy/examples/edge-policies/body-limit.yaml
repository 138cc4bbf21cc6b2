apiVersion: torii.io/v1alpha1
kind: BodyLimitPolicy
metadata: {name: uploads, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  maxRequestSize: 1Ki
