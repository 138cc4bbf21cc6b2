apiVersion: torii.io/v1alpha1
kind: CORSPolicy
metadata: {name: api, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: api}]
  allowOrigins: [https://app.example.com]
  allowMethods: [GET, PUT]
  allowHeaders: [authorization]
