# The backends of the guides. The tag NAME_NAMESPACE_svc_PORT stands for a port of a Service. Apply this file to a zone.
type: Dataplane
mesh: default
name: shop-echo
networking:
  address: 127.0.0.21
  inbound:
    - port: 5101
      tags: {kuma.io/service: echo_shop_svc_80, kuma.io/protocol: http}
---
type: Dataplane
mesh: default
name: shop-v1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5102
      tags: {kuma.io/service: v1_shop_svc_80, kuma.io/protocol: http}
---
type: Dataplane
mesh: default
name: shop-v2
networking:
  address: 127.0.0.21
  inbound:
    - port: 5103
      tags: {kuma.io/service: v2_shop_svc_80, kuma.io/protocol: http}
---
type: Dataplane
mesh: default
name: shop-authz
networking:
  address: 127.0.0.21
  inbound:
    - port: 5104
      tags: {kuma.io/service: authz_shop_svc_80, kuma.io/protocol: http}
---
type: Dataplane
mesh: default
name: shop-secure
networking:
  address: 127.0.0.21
  inbound:
    - port: 5106
      tags: {kuma.io/service: secure_shop_svc_443, kuma.io/protocol: tcp}
