apiVersion: torii.io/v1alpha1
kind: ErrorPagePolicy
metadata: {name: pages, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  pages:
    - statuses: [502, 503, 504]
      body: {inline: <h1>We will be back soon</h1>}
  maintenance:
    retryAfter: 10m
    exceptSourceIPs: [127.0.0.2]
