# Failover needs mTLS between the gateways. The Gateway has its own mesh, which leaves the demo's as it is.
type: Mesh
name: shop
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
