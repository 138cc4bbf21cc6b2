# The tunnel acceptor: the ingress of zone `west`. Other zones must be able to reach the port in the label and the next
# 99 ports at the advertised address.
# Pass this file to `torii dp run --dataplane-file`.
type: ZoneIngress
name: west-hub
labels:
  torii.io/tunnel-port: "9000"
networking:
  address: 127.0.0.22
  port: 10011
  advertisedAddress: 127.0.0.22
  advertisedPort: 10011
