# A rule for / replaces the default route even if its backend is missing. A replaced prefix keeps its final slash.
requests:
  - send: {via: 'web:blue'}
    expect: {status: 404}
  - send: {via: 'web:green', method: POST}
    expect: {status: 200, backend: green}
  - send: {via: 'web:blue', path: /old}
    expect: {status: 200, backend: blue, backendPath: /new/}
  - send: {via: 'web:blue', path: /old/a}
    expect: {status: 200, backend: blue, backendPath: /new/a}
