apiVersion: torii.io/v1alpha1
kind: AuthorizationPolicy
metadata: {name: external, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  external:
    backendRef: {name: authz, port: 80}
    http: {allowedResponseHeaders: [x-user]}
