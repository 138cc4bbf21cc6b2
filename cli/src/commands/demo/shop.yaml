# The gateway and routes of `torii demo`. Change them, and run `torii apply --wait -f` with this file.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: torii-global
  listeners:
    - {name: http, protocol: HTTP, port: 8080, hostname: shop.example.com}
---
# Each gateway gets a health endpoint, and uses the other zone while a Service has no working endpoint in its own.
apiVersion: torii.io/v1alpha1
kind: GlobalTrafficPolicy
metadata: {name: edge, namespace: shop}
spec:
  targetRefs: [{kind: Gateway, name: edge}]
  failover:
    zones: [{from: [east, west], to: Any}]
---
# The Service `web` runs in both zones, without a sidecar.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules:
    - backendRefs: [{name: web, port: 80}]
---
# The Service `checkout` runs only in west, and its canary in both zones.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: checkout, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules:
    - matches: [{path: {value: /checkout}}]
      timeouts: {request: 5s}
      backendRefs:
        - {name: checkout, port: 80, weight: 90}
        - {name: checkout-canary, port: 80, weight: 10}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: cart, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules:
    - matches: [{path: {type: Exact, value: /cart}}]
      filters:
        - type: RequestRedirect
          requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: /checkout}}
