type: RolloutStrategy
name: shop
spec:
  baseline: 5s
  minRequests: 10
  stages:
    - {replicas: 1, bake: 5s}
    - {pause: true}
  requiredFor: {namespaces: [shop]}
