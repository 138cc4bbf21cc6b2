# A mesh with mTLS. The global control plane generates and stores the CA.
# Traffic is denied unless a TrafficPermission allows it.
type: Mesh
name: secure
skipCreatingInitialPolicies: [TrafficPermission]
mtls:
  enabledBackend: ca-1
  backends:
    - name: ca-1
      type: builtin
