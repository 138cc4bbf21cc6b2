apiVersion: torii.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {name: http3, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  http3: {}
