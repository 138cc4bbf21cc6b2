# Specs for gateway_crds.rs. The API server decides which are valid. The test also changes each value in the first spec of a kind.
GatewayClass:
  - {controllerName: torii.io/a, description: a, parametersRef: {group: a.io, kind: A, name: a, namespace: a}}
Gateway:
  - gatewayClassName: a
    addresses: [{type: IPAddress, value: 192.0.2.1}, {type: Hostname, value: a.io}, {type: a.io/b, value: a}]
    allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {a: b}, matchExpressions: [{key: a, operator: In, values: [b]}]}}}
    infrastructure: {labels: {a: b}, annotations: {a.io/b: c}, parametersRef: {group: a.io, kind: A, name: a}}
    listeners:
      - name: a
        port: 443
        protocol: HTTPS
        hostname: '*.a.io'
        tls: {mode: Terminate, certificateRefs: [{group: '', kind: Secret, name: a, namespace: a}]}
        allowedRoutes: {kinds: [{group: a.io, kind: A}], namespaces: {from: All}}
    tls:
      backend: {clientCertificateRef: {name: a}}
      frontend:
        default: {validation: {mode: AllowInsecureFallback, caCertificateRefs: [{group: '', kind: ConfigMap, name: a, namespace: a}]}}
        perPort: [{port: 1, tls: {}}]
  - {gatewayClassName: a, listeners: &web [{name: a, port: 80, protocol: HTTP}], addresses: [{value: '::1'}, {}, {}]}
  - {gatewayClassName: a, listeners: *web, infrastructure: {labels: {'a b': c}}}
  - {gatewayClassName: a, listeners: *web, infrastructure: {labels: {a: a, b: a, c: a, d: a, e: a, f: a, g: a, h: a, i: a}}}
  - {gatewayClassName: a, listeners: *web, defaultScope: All}
ListenerSet:
  - {parentRef: {group: a.io, kind: A, name: a, namespace: a}, listeners: [{name: a, port: 1, protocol: TLS, tls: {options: {a: b}}}]}
  - {parentRef: &a {name: a}, listeners: [{name: a, port: 1, protocol: HTTPS}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: HTTPS, tls: {mode: Passthrough}}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: HTTP, tls: {mode: Passthrough}}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: UDP, hostname: a}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: http}, {name: b, port: 1, protocol: a.io/B}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: HTTP}, {name: b, port: 1, protocol: TCP}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: HTTP}, {name: b, port: 1, protocol: HTTP}]}
  - {parentRef: *a, listeners: [{name: a, port: 1, protocol: HTTP}, {name: a, port: 2, protocol: HTTP}]}
HTTPRoute:
  - parentRefs: [{group: a.io, kind: A, name: a, namespace: a, sectionName: a, port: 1}]
    hostnames: [a.io]
    rules:
      - name: a
        timeouts: {request: 1m, backendRequest: 500ms}
        retry: {attempts: 2, backoff: 100ms, codes: [503]}
        matches: [{path: {type: PathPrefix, value: /a}, method: GET, headers: [{type: Exact, name: a, value: a}], queryParams: [{name: a, value: a}]}]
        filters:
          - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: a}], add: [{name: a, value: a}], remove: [a]}}
          - {type: RequestMirror, requestMirror: {backendRef: {name: a, port: 1}, fraction: {numerator: 1, denominator: 2}}}
          - {type: RequestMirror, requestMirror: {backendRef: {kind: A, name: a}, percent: 1}}
          - {type: URLRewrite, urlRewrite: {hostname: a, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}
          - {type: ExtensionRef, extensionRef: {group: a.io, kind: A, name: a}}
          - type: CORS
            cors: {allowCredentials: true, allowOrigins: ['https://*.a.io:1'], allowMethods: [GET], allowHeaders: [a], exposeHeaders: [a], maxAge: 1}
        backendRefs: [{group: '', kind: Service, name: a, namespace: a, port: 1, weight: 2, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {}}]}]
      - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, hostname: a, port: 1, statusCode: 308, path: {type: ReplaceFullPath, replaceFullPath: /}}}]
  - {}
  - {hostnames: null, rules: [{matches: null}]}
  - {hostnames: [192.0.2.1, a, a]}
  - {parentRefs: [{name: a}, {name: a, namespace: default}]}
  - {parentRefs: [{name: a}, {name: a, sectionName: a}]}
  - {parentRefs: [{name: a, sectionName: b}, {name: a, sectionName: a}]}
  - {parentRefs: [{name: a, port: 1}, {name: a, port: 2}]}
  - {rules: [{name: a}, {name: a}]}
  - {rules: [{sessionPersistence: {}}]}
  - {rules: [{matches: [{path: {type: RegularExpression, value: '(a)'}}, {path: {value: /a%20b/.c/}}]}]}
  - {rules: [{matches: [{path: {value: /a//b}}]}]}
  - {rules: [{matches: [{path: {value: /a/../b}}]}]}
  - {rules: [{matches: [{path: {value: /a/.}}]}]}
  - {rules: [{matches: [{path: {value: /a%2fb}}]}]}
  - {rules: [{matches: [{path: {value: /a%2}}]}]}
  - {rules: [{matches: [{path: {value: '/a?b'}}]}]}
  - {rules: [{matches: [{headers: [{name: X-A, value: a}, {name: x-a, value: a}]}]}]}
  - {rules: [&many {matches: [{}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}]}, *many, *many, *many, *many, *many, *many, *many]}
  - {rules: [*many, *many, *many, *many, *many, *many, *many, *many, {}]}
  - {rules: [{timeouts: {request: 1s, backendRequest: 1001ms}}]}
  - {rules: [{timeouts: {request: 0ms, backendRequest: 1h1h}}]}
  - {rules: [{timeouts: {request: 1.5s}}]}
  - {rules: [{filters: [&redirect {type: RequestRedirect, requestRedirect: {}}], backendRefs: [{name: a, port: 1}]}]}
  - {rules: [{filters: [*redirect, {type: URLRewrite, urlRewrite: {}}]}]}
  - {rules: [{filters: [{type: CORS, cors: {allowOrigins: ['*', 'http://a']}}]}]}
  - {rules: [{filters: [{type: CORS, cors: {allowMethods: ['*'], exposeHeaders: ['*', a]}}]}]}
  - {rules: [{filters: [{type: CORS, cors: {}, urlRewrite: {}}]}]}
  - {rules: [{filters: [{type: RequestMirror, requestMirror: {backendRef: {name: a, port: 1}, percent: 1, fraction: {numerator: 1}}}]}]}
  - {rules: [{matches: &exact [{path: {type: Exact}}], filters: &prefix [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: a b}}}]}]}
  - {rules: [{matches: *exact, backendRefs: [&rewriting {name: a, port: 1, filters: *prefix}]}]}
  - {rules: [{matches: *exact, backendRefs: [*rewriting, *rewriting]}]}
GRPCRoute:
  - rules:
      - matches: [{method: {type: Exact, service: a.B, method: C}, headers: [{name: a, value: a}]}]
        filters: [{type: RequestHeaderModifier, requestHeaderModifier: {}}]
        backendRefs: [{name: a, port: 1}]
  - {rules: [{name: a}, {name: a}]}
  - {rules: [{matches: [{method: {}}]}]}
  - {rules: [{matches: [{method: {type: RegularExpression, service: '(a)'}}]}]}
  - {rules: [{filters: [*redirect]}]}
TLSRoute:
  - {hostnames: ['*.a.io'], rules: &stream [{name: a, backendRefs: [{name: a, port: 1, weight: 1}]}]}
  - {hostnames: [192.0.2.1], rules: *stream}
TCPRoute:
  - {parentRefs: [*a], rules: *stream}
UDPRoute:
  - {rules: *stream}
  - {hostnames: [a], rules: *stream}
ReferenceGrant:
  - {from: [{group: a.io, kind: A, namespace: a}], to: [{group: '', kind: A, name: a}]}
BackendTLSPolicy:
  - targetRefs: &targets [{group: '', kind: Service, name: a, sectionName: a}]
    options: {a: b}
    validation:
      hostname: a.io
      caCertificateRefs: &ca [{group: '', kind: ConfigMap, name: a}]
      subjectAltNames: [{type: Hostname, hostname: '*.a.io'}, {type: URI, uri: 'spiffe://a/b'}]
  - {targetRefs: *targets, validation: {hostname: a, wellKnownCACertificates: System, caCertificateRefs: []}}
  - {targetRefs: *targets, validation: {hostname: a, wellKnownCACertificates: System, caCertificateRefs: *ca}}
  - {targetRefs: *targets, validation: {hostname: a, wellKnownCACertificates: system}}
