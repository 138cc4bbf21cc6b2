apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: edge
  namespace: kuma-demo
  annotations:
    torii.io/zones: east
spec:
  gatewayClassName: torii-global
  listeners:
    - name: http
      protocol: HTTP
      port: 8081
