apiVersion: torii.io/v1alpha1
kind: SessionPersistencePolicy
metadata: {name: cart, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: api}]
  sessionName: cart
