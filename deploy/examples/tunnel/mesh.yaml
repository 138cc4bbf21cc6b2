# Cross-zone traffic requires mTLS. The zone ingresses forward it without decrypting it.
type: Mesh
name: books
mtls:
  enabledBackend: ca-1
  backends:
    - name: ca-1
      type: builtin
