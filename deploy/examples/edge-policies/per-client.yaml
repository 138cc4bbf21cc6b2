apiVersion: torii.io/v1alpha1
kind: RateLimitPolicy
metadata: {name: per-client, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  requests: 3
  interval: 1m
  key: [{clientAddress: true}]
