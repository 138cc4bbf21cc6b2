# The listener from http.yaml, with a certificate.
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - port: 8080
    protocol: HTTPS
    hostname: shop.example.com
    tags: {port: http/8080}
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
