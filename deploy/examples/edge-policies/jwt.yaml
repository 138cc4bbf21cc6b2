apiVersion: torii.io/v1alpha1
kind: AuthenticationPolicy
metadata: {name: api, namespace: shop}
spec:
  targetRefs: [{kind: HTTPRoute, name: api}]
  jwt:
    providers:
      - issuer: https://id.example.com
        audiences: [api]
        jwks: {secretRef: {name: token-keys}}
    claimToHeaders: [{claim: [sub], header: x-user}]
