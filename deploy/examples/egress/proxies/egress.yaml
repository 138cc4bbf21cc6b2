# The zone egress.
# Pass this file to `torii dp run --dataplane-file`.
type: ZoneEgress
name: east-egress
networking:
  address: 127.0.0.21
  port: 10002
