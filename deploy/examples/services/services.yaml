# The backend services used by the examples. They have no sidecars. Apply this file to a zone.
type: Dataplane
mesh: default
name: echo-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5101
      servicePort: 5101
      tags:
        kuma.io/service: echo
        kuma.io/protocol: http
---
type: Dataplane
mesh: default
name: backend-v1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5102
      servicePort: 5102
      tags:
        kuma.io/service: backend
        kuma.io/protocol: http
        version: v1
---
type: Dataplane
mesh: default
name: backend-v2
networking:
  address: 127.0.0.21
  inbound:
    - port: 5103
      servicePort: 5103
      tags:
        kuma.io/service: backend
        kuma.io/protocol: http
        version: v2
