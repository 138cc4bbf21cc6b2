# A MeshProxyPatch selects listeners by origin, name and tags.
requests:
  - send: {via: 'edge:8081'}
    expect: {status: 200, backend: blue, x-rule: gateway}
  - send: {via: 'edge:8080', path: /a//b}
    expect: {status: 200, backend: blue, backendPath: /a//b}
  - send: {via: 'web:blue'}
    expect: {status: 200, backend: blue, x-rule: outbound}
  - send: {via: 'web:green'}
    expect: {status: 200, backend: green, x-rule: inbound}
  - send: {via: 'batch:blue'}
    expect: {status: 200, backend: blue}
