apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: torii-global
  listeners:
    - name: https
      protocol: HTTPS
      port: 8493
      hostname: shop.example.com
      tls: {certificateRefs: [{name: shop-tls}]}
