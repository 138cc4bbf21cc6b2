# A shadow permission allows nothing, denies nothing, and does not replace a TrafficPermission.
delete: [MeshTrafficPermission/allow-all]
requests:
  - send: {via: 'web:blue'}
    expect: {status: 200, backend: blue}
  - send: {via: 'batch:blue'}
    expect: {status: 503, attempts: 0}
  - send: {via: 'batch:green'}
    expect: {status: 403}
