# A service that terminates TLS itself. Apply this file to a zone.
type: Dataplane
mesh: default
name: secure-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5106
      servicePort: 5106
      tags:
        kuma.io/service: secure
        kuma.io/protocol: tcp
