# On a sidecar, a rule whose labels select nothing goes to the called service, and one with a wrong port is skipped.
requests:
  - send: {via: 'edge:8080', path: /label}
    expect: {status: 200, backend: green}
  - send: {via: 'edge:8080', path: /name}
    expect: {status: 200, backend: green}
  - send: {via: 'edge:8080', path: /none}
    expect: {status: 500}
  - send: {via: 'web:blue', path: /label}
    expect: {status: 200, backend: green}
  - send: {via: 'web:blue', path: /none}
    expect: {status: 200, backend: blue, x-rule: none}
  - send: {via: 'web:blue', path: /port}
    expect: {status: 200, backend: blue}
