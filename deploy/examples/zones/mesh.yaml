# A mesh with services in several zones. Cross-zone traffic requires mTLS, because a zone ingress routes by SNI and does
# not decrypt the traffic.
type: Mesh
name: stock
mtls:
  enabledBackend: ca-1
  backends:
    - name: ca-1
      type: builtin
routing:
  # Prefer endpoints in the local zone. Use other zones only if no local endpoint is available.
  localityAwareLoadBalancing: true
