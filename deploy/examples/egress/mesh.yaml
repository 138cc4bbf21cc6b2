# A mesh that sends all traffic leaving a zone through the zone egress, so a firewall needs to allow only one address.
type: Mesh
name: guarded
skipCreatingInitialPolicies: [TrafficPermission]
mtls:
  enabledBackend: ca-1
  backends:
    - name: ca-1
      type: builtin
routing:
  zoneEgress: true
