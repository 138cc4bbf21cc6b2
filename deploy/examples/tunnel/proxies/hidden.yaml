# The tunnel initiator: the ingress of zone `hidden`, reachable through zone `west`. Every ZoneIngress requires an
# address and a port, but an initiator does not listen on them.
# Pass this file to `torii dp run --dataplane-file`.
type: ZoneIngress
name: hidden-ingress
labels:
  torii.io/tunnel-target-zone: west
networking:
  address: 127.0.0.23
  port: 10011
