apiVersion: torii.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {name: balancer, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  clientAddress:
    trustedSources: [127.0.0.2]
    forwardedForHops: 1
