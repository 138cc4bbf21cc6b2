# Defines a service outside the mesh. Routes refer to it in the same way as to a mesh service.
type: ExternalService
mesh: default
name: httpbin
tags:
  kuma.io/service: httpbin
  kuma.io/protocol: http
networking:
  address: httpbin.example.com:443
  tls:
    enabled: true
    serverName: httpbin.example.com
    caCert:
      secret: httpbin-ca
    clientCert:
      secret: httpbin-client-cert
    clientKey:
      secret: httpbin-client-key
    allowRenegotiation: false
