apiVersion: v1
kind: Secret
metadata:
  name: staff
  namespace: shop
  labels: {torii.io/policy-data: "true"}
stringData:
  users: jo:$2b$10$RIYf2tNPN5xzEyhHZY/lnOCxku0w3Z/z0Gs6buW9tMti.l3izLDZm
---
apiVersion: torii.io/v1alpha1
kind: AuthenticationPolicy
metadata: {name: staff, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: admin}]
  basic:
    secretRef: {name: staff}
    realm: staff
