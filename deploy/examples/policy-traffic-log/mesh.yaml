type: Mesh
name: default
logging:
  backends:
  - name: file
    type: file
    conf:
      # A path on the gateway's host.
      path: /tmp/torii-access.log
  - name: collector
    type: tcp
    conf:
      address: 127.0.0.1:6514
