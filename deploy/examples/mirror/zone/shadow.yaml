# The service that receives the mirrored requests. Apply this file to a zone.
type: Dataplane
mesh: default
name: shadow-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5104
      servicePort: 5104
      tags:
        kuma.io/service: shadow
        kuma.io/protocol: http
