apiVersion: torii.io/v1alpha1
kind: CompressionPolicy
metadata: {name: text, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  encodings: [br, gzip]
  minSize: 30
