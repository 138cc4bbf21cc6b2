apiVersion: torii.io/v1alpha1
kind: AuthorizationPolicy
metadata: {name: external, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: shop}]
  external:
    backendRef: {group: torii.io, kind: Host, name: 127.0.0.1, port: 5104}
    http: {allowedResponseHeaders: [x-user]}
