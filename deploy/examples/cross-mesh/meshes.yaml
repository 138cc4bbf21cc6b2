# Two meshes, each with its own CA.
type: Mesh
name: shops
mtls:
  enabledBackend: ca-1
  backends:
    - name: ca-1
      type: builtin
---
type: Mesh
name: visitors
mtls:
  enabledBackend: ca-1
  backends:
    - name: ca-1
      type: builtin
