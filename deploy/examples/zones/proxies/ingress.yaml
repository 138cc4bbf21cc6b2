# The ingress of zone `west`. Other zones connect to the advertised address, which is the same as the listen address here.
# Pass this file to `torii dp run --dataplane-file`.
type: ZoneIngress
name: west-ingress
networking:
  address: 127.0.0.22
  port: 10001
  advertisedAddress: 127.0.0.22
  advertisedPort: 10001
