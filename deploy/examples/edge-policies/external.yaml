apiVersion: torii.io/v1alpha1
kind: AuthorizationPolicy
metadata: {name: external, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  external:
    backendRef: {group: kuma.io, kind: MeshService, name: backend}
    http: {allowedResponseHeaders: [x-user]}
