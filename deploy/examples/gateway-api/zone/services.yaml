# The backend of the guides. The tag NAME_NAMESPACE_svc_PORT stands for a port of a Service. Apply this file to a zone.
type: Dataplane
mesh: default
name: shop-echo
networking:
  address: 127.0.0.21
  inbound:
    - port: 5101
      tags: {kuma.io/service: echo_shop_svc_80, kuma.io/protocol: http}
