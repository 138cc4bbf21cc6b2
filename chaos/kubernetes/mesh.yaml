# Every scenario runs with mutual TLS, so a connection that bypasses the mesh fails.
apiVersion: kuma.io/v1alpha1
kind: Mesh
metadata: { name: default }
spec:
  mtls:
    enabledBackend: ca-1
    backends: [{ name: ca-1, type: builtin }]
