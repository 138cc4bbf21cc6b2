# Every behavior of a gateway. table.rs describes the fields. Run `make docs` after a change.
sections:
- title: Timeouts
  rows:
  - name: A request times out after 15 s.
    defaults: ['Timeouts: Request timeout', 'Gateway API: Request timeout of an HTTPRoute', 'Gateway API: End of a response', 'Retries: Per-try timeout']
    expect:
      config: {route.timeout: 15s, perTryTimeout: null}
      requests: [{send: GET $PATH, status: 200, backend: {'x-envoy-expected-rq-timeout-ms: 15000': 1}}]
    differs:
      HTTPRoute:
        reason: Only silence has a limit, so downloads and event streams are not cut. MeshGateways keep Kuma's default.
        expect:
          config: {route.timeout: 0s, perTryTimeout: null, streamFlushTimeout: 300s}
          requests: [{send: GET $PATH, status: 200, backend: {x-envoy-expected-rq-timeout-ms: 0}}]
  - name: A Timeout of 15 s that a user wrote applies.
    given: {resources: [{type: Timeout, conf: {http: {requestTimeout: 15s}}}]}
    expect: {config: {route.timeout: 15s}}
  - name: An idle request ends after 30 min.
    defaults: ['Timeouts: Idle request', 'Gateway API: Idle request']
    expect: {config: {route.idleTimeout: 1800s}}
  - name: Connecting to a backend times out after 2 s.
    defaults: ['Timeouts: Connect timeout']
    expect: {config: {connectTimeout: 2s}}
  - name: An idle connection is closed after 16 min to a client, and after 1 h to a backend.
    defaults: ['Timeouts: Idle backend connection', 'Timeouts: Idle client connection', 'Gateway API: Idle HTTP/1.1 connection']
    expect:
      config:
        typedConfig.commonHttpProtocolOptions.idleTimeout: 960s
        commonHttpProtocolOptions.idleTimeout: [960s, 3600s]
    differs:
      HTTPRoute:
        reason: Servers close idle connections after a few seconds, and a POST that meets one cannot be repeated.
        expect: {config: {commonHttpProtocolOptions.idleTimeout: [960s, 1s]}}
  - name: Backend connections send TCP keepalives after 60 s.
    defaults: ['Timeouts: TCP keepalive', "Gateway API: A backend's host is lost"]
    expect: {config: {tcpKeepalive.keepaliveTime: 60}}
    differs:
      HTTPRoute:
        reason: A lost host is noticed after 25 s.
        expect: {config: {tcpKeepalive.keepaliveTime: 10, socketOptions.intValue: 25000}}
  - name: Request headers time out after 10 s.
    defaults: ['Timeouts: Request headers']
    expect: {config: {requestHeadersTimeout: 10s}}
  - name: A TCP listener tries 5 times to connect, and closes idle connections after 1 h.
    defaults: ['Timeouts: Idle connection on a TCP', 'Retries: Connection attempts']
    given: {listener: {protocol: TCP}, routes: [{on_other: true}]}
    expect: {config: {maxConnectAttempts: 5, typedConfig.idleTimeout: 3600s}}

- title: Retries
  rows:
  - name: A request that was not sent is retried up to 5 times, after 25 to 250 ms.
    defaults: ['Retries: A request that was not sent', 'Retries: Backoff', 'Gateway API: Backoff']
    given:
      routes: [{backends: [{service: $APP-down}]}]
      resources:
      - {type: Dataplane, networking: {address: $IP, inbound: [{port: 9, tags: {kuma.io/service: $APP-down, kuma.io/protocol: http}}]}}
      - {type: Dataplane, networking: {address: $IP, inbound: [{port: $APP_PORT, tags: {kuma.io/service: $APP-down, kuma.io/protocol: http}}]}}
    expect:
      config: {numRetries: 5, retryBackOff.baseInterval: 0.025s, retryBackOff.maxInterval: 0.250s}
      requests: [{send: POST /own, status: 200, backend: {POST /own: 1}}]
    differs:
      HTTPRoute:
        reason: The retries outlast the restart of the only instance.
        expect:
          config: {numRetries: 5, retryBackOff.baseInterval: 0.250s}
          requests: [{send: POST /own, status: 200, backend: {POST /own: 1}}]
  - name: A GET that the backend answers with 503 is retried 5 times.
    defaults: ['Retries: A GET, HEAD or OPTIONS', 'Gateway API: A GET, HEAD, OPTIONS']
    given: {routes: [{prefix: /503}]}
    expect:
      requests:
      - {send: GET /503, host: exact.test, status: 503, backend: {GET /503: 6}}
      - {send: GET /503, host: A.wildcard.test, status: 503, backend: {GET /503: 6}}
    differs:
      HTTPRoute:
        reason: Only a request without a response is repeated. Set `retry.codes` in the rule.
        expect: {requests: [{send: GET /503, status: 503, backend: {GET /503: 1}}]}
  - name: A POST that was sent is not retried.
    defaults: ['Retries: Any other request']
    given: {routes: [{prefix: /503}]}
    expect: {requests: [{send: POST /503, status: 503, backend: {POST /503: 1}}]}
  - name: A client cannot request retries or timeouts with Envoy's control headers.
    defaults: ['Requests and responses: Envoy control headers']
    given: {routes: [{prefix: /503}]}
    expect:
      requests:
      - send: POST /503
        headers: ['x-envoy-retry-on: 5xx', 'x-envoy-max-retries: 9', 'x-envoy-upstream-rq-timeout-ms: 99000', 'x-torii-table: a']
        status: 503
        backend: {POST /503: 1, x-envoy-max-retries: 0, ': 99000': 0}
  - name: Retries move to other zones if the Mesh prefers the local zone.
    defaults: ['Retries: Zone of a retry']
    given: {resources: [{type: Mesh, name: default, routing: {localityAwareLoadBalancing: true}}]}
    expect: {config: {retryPriority.typedConfig.updateFrequency: 2}}
  - name: Up to 1 MiB of a request is buffered for retries, and 1,024 retries can be active.
    defaults: ['Retries: Request body', 'Retries: Concurrent retries', 'Gateway API: Concurrent retries']
    expect: {config: {requestBodyBufferLimit: 1048576, thresholds.maxRetries: 1024, retryBudget.minRetryConcurrency: null}}
    differs:
      HTTPRoute:
        reason: Retries have a budget of 20% of the open requests.
        expect: {config: {requestBodyBufferLimit: 1048576, retryBudget.minRetryConcurrency: 100}}

- title: Limits
  rows:
  - name: A service can have 50,000 connections and requests.
    defaults: ['Limits: Concurrent connections']
    expect: {config: {thresholds.maxConnections: 50000, thresholds.maxPendingRequests: 50000, thresholds.maxRequests: 50000}}
  - name: An HTTP/2 connection to a client or a backend has 100 streams, each with a window of 1 MiB.
    defaults: ['Limits: Concurrent requests per HTTP/2 client', 'Limits: HTTP/2 stream window', 'Limits: Concurrent requests per HTTP/2 backend']
    given:
      routes: [{backends: [{service: h2}]}]
      resources: [{type: Dataplane, networking: {address: $IP, inbound: [{port: 9, tags: {kuma.io/service: h2, kuma.io/protocol: http2}}]}}]
    expect:
      config:
        typedConfig.http2ProtocolOptions.maxConcurrentStreams: 100
        typedConfig.http2ProtocolOptions.initialStreamWindowSize: 1048576
        explicitHttpConfig.http2ProtocolOptions.maxConcurrentStreams: 100
        explicitHttpConfig.http2ProtocolOptions.initialStreamWindowSize: 1048576
  - name: Request headers can have 60 KiB and 500 lines, and response headers 1 MiB and 1,000 lines.
    defaults: ['Requests and responses: Request headers over', 'Requests and responses: Response headers over']
    expect:
      config: {typedConfig.commonHttpProtocolOptions.maxHeadersCount: 500, maxHeadersCount: [500, 1000], maxResponseHeadersKb: 1024}
      requests: [{send: GET $PATH, host: exact.test, headers: ['x-long: $61_KIB'], status: 431}]

- title: Endpoints
  rows:
  - name: Endpoints get requests in turn.
    defaults: ['Gateway API: Choice of an HTTP endpoint']
    expect: {config: {choiceCount: null}}
    differs:
      HTTPRoute:
        reason: The endpoint with the fewest open requests is preferred, so one that hangs gets few.
        expect: {config: {choiceCount: 6}}
  - name: The healthy endpoints get all requests, however few they are.
    defaults: ['Endpoint selection: Most endpoints']
    expect: {config: {healthyPanicThreshold.value: '1.0'}}
  - name: Three consecutive connection failures eject an endpoint for 5 to 30 s.
    defaults: ['Endpoint selection: Three consecutive']
    expect: {config: {consecutiveLocalOriginFailure: 3, baseEjectionTime: 5s, maxEjectionTime: 30s, maxEjectionPercent: 100}}
  - name: Another zone gets a share in proportion to its instances.
    defaults: ['Endpoint selection: Instances in other zones']
    given:
      routes: [{backends: [{service: $APP}]}]
      resources:
      - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
      - type: ZoneIngress
        zone: west
        networking: {address: 192.0.2.1, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 10001}
        availableServices: [{mesh: default, instances: 3, tags: {kuma.io/service: $APP, kuma.io/protocol: http, kuma.io/zone: west}}]
    expect: {config: {lbEndpoints.loadBalancingWeight: [1, 3], endpoints.priority: null}}
  - name: In an mTLS mesh, connections to other proxies are replaced after 30 s.
    defaults: ['Endpoint selection: HTTP connections between proxies']
    given:
      routes: [{backends: [{service: $APP}]}]
      resources: [{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}]
    expect: {config: {maxConnectionDuration: 30s}}
  - name: An ExternalService is looked up over IPv4, may use TLS 1.3, and is verified against the host's trust store.
    defaults: ['Endpoint selection: TLS to an ExternalService', 'Endpoint selection: Certificate of an ExternalService', 'Endpoint selection: DNS lookup']
    given:
      routes: [{backends: [{service: outside}]}]
      resources:
      - {type: ExternalService, tags: {kuma.io/service: outside, kuma.io/protocol: http}, networking: {address: 'outside.test:443', tls: {enabled: true}}}
    expect:
      config:
        tlsMaximumProtocolVersion: TLSv1_3
        trustedCa.filename: /etc/ssl/certs/ca-certificates.crt
        dnsLookupFamily: V4_ONLY
        dnsRefreshRate: null
  - name: A mesh service gets the gateway's tags in `x-kuma-tags`.
    defaults: ["Routing: Mesh services get the gateway's tags"]
    given: {routes: [{backends: [{service: $APP}]}]}
    expect: {requests: [{send: GET /own, status: 200, backend: {'x-kuma-tags: &kuma.io/service=': 1}}]}
  - name: An ExternalService does not get `x-kuma-tags`.
    given:
      routes: [{backends: [{service: $APP-outside}]}]
      resources:
      - {type: ExternalService, tags: {kuma.io/service: $APP-outside, kuma.io/protocol: http}, networking: {address: '$IP:$APP_PORT'}}
    expect: {requests: [{send: GET /own, status: 200, backend: {GET /own: 1, x-kuma-tags: 0}}]}

- title: Requests and responses
  rows:
  - name: The port, the letter case and a trailing dot of `Host` are ignored.
    defaults: ['Routing: The port and letter case', 'Requests and responses: Trailing dot']
    expect: {requests: [{send: GET $PATH, status: 200, backend: {'GET /': 1}}]}
  - name: A `Host` that is no hostname or address gets a 400.
    defaults: ['Requests and responses: A `Host` that is no DNS name']
    expect: {requests: [{send: GET $PATH, host: 'exact.test:http', status: 400}]}
  - name: A request that no rule matches gets a 404.
    expect:
      requests:
      - {send: GET /none, status: 404}
      - {send: OPTIONS *, status: 404}
      - {send: 'CONNECT exact.test:80', status: 404}
  - name: A host without routes gets a 404 page.
    defaults: ['Routing: A host that matches no listener', 'Gateway API: A host without routes']
    expect: {requests: [{send: GET $PATH, host: other.example, status: 404, has: ['content-length: '], lacks: ['content-length: 0']}]}
    differs:
      HTTPRoute:
        reason: The 404 has no body.
        expect: {requests: [{send: GET $PATH, host: other.example, status: 404, has: ['content-length: 0']}]}
  - name: HTTP/1.0 is accepted.
    defaults: ['Requests and responses: HTTP/1.0']
    expect: {requests: [{send: GET $PATH HTTP/1.0, status: 200}]}
  - name: WebSockets are forwarded, over HTTP/1.1 only.
    defaults: ['Listeners: WebSockets']
    expect:
      config: {allowConnect: null}
      requests: [{send: GET $PATH, headers: ['connection: upgrade', 'upgrade: WebSocket'], status: 200, backend: {'upgrade: WebSocket': 1}}]
  - name: An offer to upgrade to TLS or HTTP/2 is ignored.
    defaults: ['Requests and responses: `Upgrade: TLS/1.2`']
    expect:
      requests:
      - {send: GET $PATH, headers: ['connection: upgrade', 'upgrade: TLS/1.2'], status: 200, backend: {'upgrade: ': 0}}
      - {send: GET $PATH, headers: ['connection: upgrade', 'upgrade: h2c'], status: 200, backend: {'upgrade: ': 0}}
      - {send: GET $PATH, headers: ['upgrade: foo'], status: 200, backend: {'upgrade: ': 0}}
  - name: An upgrade to an unknown protocol gets a 403.
    defaults: ['Requests and responses: Other upgrades']
    expect:
      requests:
      - {send: GET $PATH, headers: ['connection: upgrade', 'upgrade: foo'], status: 403, backend: {'upgrade: ': 0}}
      - {send: GET $PATH, headers: ['connection: upgrade', 'upgrade: websocket, foo'], status: 403, backend: {'upgrade: ': 0}}
  - name: The upgrades of kubectl, Docker, Tailscale and Proxmox get a 403.
    defaults: ['Gateway API: Upgrades']
    expect: {requests: [{send: GET $PATH, headers: ['connection: upgrade', 'upgrade: SPDY/3.1'], status: 403, backend: {'upgrade: ': 0}}]}
    differs:
      HTTPRoute:
        reason: They are forwarded. MeshGateways keep Kuma's default.
        expect: {requests: [{send: GET $PATH, headers: ['connection: upgrade', 'upgrade: SPDY/3.1'], status: 200, backend: {'upgrade: SPDY/3.1': 1}}]}
  - name: Dot segments are resolved before routing.
    expect: {requests: [{send: GET /none/.././1, status: 200, backend: {'GET /1 ': 1}}]}
  - name: Repeated slashes are merged, and an escaped slash gets a 307.
    defaults: ['Requests and responses: `//`', 'Requests and responses: `%2F`', 'Gateway API: `//`']
    given: {routes: [{}]}
    expect:
      requests:
      - {send: GET /own//a, status: 200, backend: {'GET /own/a ': 1}}
      - {send: GET /own/a%2Fb, status: 307, has: ['location: /own/a/b']}
    differs:
      HTTPRoute:
        reason: The backend gets them as they were sent, unless the path is ambiguous. MeshGateways keep Kuma's default.
        expect:
          requests:
          - {send: GET /own//a%2Fb, status: 200, backend: {'GET /own//a%2Fb ': 1}}
          - {send: GET /own/..%2F1, status: 400}
  - name: An underscore in a header name gets a 400.
    defaults: ['Requests and responses: `_`', 'Gateway API: `_`']
    expect: {requests: [{send: GET $PATH, headers: ['a_b: c'], status: 400}]}
    differs:
      HTTPRoute:
        reason: The header is forwarded, unless it imitates a trusted one. MeshGateways keep Kuma's default.
        expect: {requests: [{send: GET $PATH, headers: ['a_b: c', 'x-real_ip: forged'], status: 200, backend: {'a_b: c': 1, forged: 0}}]}
  - name: A ClientTrafficPolicy passes slashes, underscores and upgrades, but no other spelling of a protected path.
    given:
      routes: [{}, {prefix: /}]
      resources:
      - {type: ClientTrafficPolicy, on_gateway: {escapedSlashes: Keep, mergeSlashes: false, upgrades: [foo], headers: {underscores: Allow}}}
      - {type: BodyLimitPolicy, on_route: {maxRequestSize: 1Ki}}
    expect:
      may_report: [Affected=True]
      requests:
      - {send: GET /own//a%2Fb, headers: ['a_b: c'], status: 200, backend: {'GET /own//a%2Fb ': 1, 'a_b: c': 1}}
      - {send: GET //own, status: 400}
      - {send: GET /own%2Fa, status: 400}
      - {send: GET $PATH, headers: ['connection: upgrade', 'upgrade: foo'], status: 200, backend: {'upgrade: foo': 1}}
  - name: A nonstandard method or a non-ASCII URL gets a 400.
    defaults: ['Requests and responses: Nonstandard methods', 'Requests and responses: Unencoded', 'Gateway API: Nonstandard methods']
    expect:
      requests:
      - {send: LIST $PATH, status: 400}
      - {send: 'GET $PATH?q=ü', status: 400}
    differs:
      HTTPRoute:
        reason: Applications such as Vault have their own methods.
        expect:
          requests:
          - {send: LIST $PATH, status: 200, backend: {'LIST /': 1}}
          - {send: 'GET $PATH?q=ü', status: 400}
  - name: A request that loops is forwarded.
    defaults: ['Gateway API: A request that has passed']
    expect: {requests: [{send: GET $PATH, headers: ['cdn-loop: torii,torii,torii,torii,torii,torii'], status: 200}]}
    differs:
      HTTPRoute:
        reason: A Host can lead back to the gateway.
        expect: {requests: [{send: GET $PATH, headers: ['cdn-loop: torii,torii,torii,torii,torii,torii'], status: 502}]}
  - name: A backend gets no `X-Forwarded-Host`.
    defaults: ['Gateway API: `X-Forwarded-Host`']
    expect: {requests: [{send: GET $PATH, status: 200, backend: {x-forwarded-host: 0}}]}
    differs:
      HTTPRoute:
        reason: Applications build their URLs from it.
        expect: {requests: [{send: GET $PATH, status: 200, backend: {x-forwarded-host: 1}}]}
  - name: Text is compressed, except in partial content and responses with an `ETag`.
    defaults: ['Requests and responses: Text, JSON', 'Requests and responses: Partial content', 'Gateway API: Compression']
    expect:
      config: {uncompressibleResponseCodes: 206, disableOnEtagHeader: true}
      requests: [{send: GET $PATH, headers: ['accept: text/plain', 'accept-encoding: gzip'], status: 200, has: ['content-encoding: gzip']}]
    differs:
      HTTPRoute:
        reason: Responses change only as the route specifies.
        expect: {requests: [{send: GET $PATH, headers: ['accept: text/plain', 'accept-encoding: gzip'], status: 200, lacks: [content-encoding]}]}
  - name: 'A response gets `server: Kuma Gateway`.'
    defaults: ['Requests and responses: Added response headers', 'Gateway API: `server` header']
    expect: {requests: [{send: GET $PATH, status: 200, has: ['server: Kuma Gateway', x-envoy-upstream-service-time]}]}
    differs:
      HTTPRoute:
        reason: Responses change only as the route specifies.
        expect: {requests: [{send: GET $PATH, status: 200, has: [x-envoy-upstream-service-time], lacks: ['server: ']}]}
  - name: A request gets forwarding headers and an ID. Those of the client are not trusted.
    defaults: ['Requests and responses: Added request headers', 'Listeners: Client information']
    expect:
      requests:
      - send: GET $PATH
        headers: ['x-request-id: forged', 'x-forwarded-for: 192.0.2.1', 'x-forwarded-proto: https']
        status: 200
        backend:
          # For a client at 127.0.0.1, Envoy writes its host's address.
          'x-forwarded-for: ': 1
          '192.0.2.1': 0
          'x-forwarded-proto: https': 0
          'x-forwarded-proto: http': 1
          'x-envoy-external-address: 127.': 1
          'x-request-id: ': 1
          forged: 0
  - name: A mirrored request keeps its `Host`.
    defaults: ['Requests and responses: `Host` of a mirrored request']
    given:
      routes:
      - filters:
          MeshGatewayRoute: [{mirror: {percentage: 100, backend: {destination: {kuma.io/service: $APP}}}}]
          MeshHTTPRoute: [{type: RequestMirror, requestMirror: {backendRef: {kind: MeshService, name: $APP}}}]
          HTTPRoute: [{type: RequestMirror, requestMirror: {backendRef: {group: kuma.io, kind: MeshService, name: $APP}}}]
    expect: {config: {requestMirrorPolicies.disableShadowHostSuffixAppend: true}}
  - name: A header filter can set `Host`.
    given:
      routes:
      - filters:
          MeshGatewayRoute: [{requestHeader: {set: [{name: host, value: inner.test}]}}]
          HTTPRoute: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: host, value: inner.test}]}}]
    expect: {requests: [{send: GET /own, status: 200, backend: {'host: inner.test': 1}}]}
  - name: A redirect to another scheme keeps the query, and uses the default port of that scheme.
    defaults: ['Routing: A redirect keeps']
    given:
      routes:
      - backends: []
        filters:
          MeshGatewayRoute: [{redirect: {scheme: https, statusCode: 302}}]
          HTTPRoute: [{type: RequestRedirect, requestRedirect: {scheme: https}}]
    expect: {requests: [{send: 'GET /own?a=b', host: 'exact.test:8080', status: 302, has: ['location: https://exact.test/own?a=b']}]}
  - name: A redirect to another path keeps the client's port.
    given:
      routes:
      - backends: []
        filters:
          MeshGatewayRoute: [{redirect: {statusCode: 302, path: {replaceFull: /new}}}]
          HTTPRoute: [{type: RequestRedirect, requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}]
    expect: {requests: [{send: 'GET /own?a=b', host: 'exact.test:8080', status: 302, has: ['location: http://exact.test:8080/new?a=b']}]}
    differs:
      MeshHTTPRoute:
        reason: It uses the listener's port, as in Kuma.
        expect: {requests: [{send: 'GET /own?a=b', host: 'exact.test:8080', status: 302, has: ['location: http://exact.test:12', '/new?a=b']}]}
      HTTPRoute:
        reason: The specification requires the listener's port.
        expect: {requests: [{send: 'GET /own?a=b', host: 'exact.test:8080', status: 302, has: ['location: http://exact.test:12', '/new?a=b']}]}

- title: Listeners
  rows:
  - name: HTTP and TCP listeners do not wait for the client's first bytes.
    defaults: ['Listeners: Server-first protocols']
    given: {listener: {protocol: TCP}, routes: [{on_other: true}]}
    expect: {config: {listenerFilters: null}}
  - name: HTTPS uses TLS 1.2 or later, offers HTTP/2, and needs neither a client certificate nor a server name.
    defaults: ['Listeners: TLS', 'Listeners: A TLS client without a server name']
    given: {https: true}
    expect:
      config: {tlsMinimumProtocolVersion: TLSv1_2, alpnProtocols: [h2, http/1.1], serverNames: null}
      requests: [{send: GET $PATH, status: 200, backend: {'x-forwarded-proto: https': 1}}]
  - name: A stalled TLS client is disconnected after 15 s.
    defaults: ['Listeners: Stalled TLS clients']
    given: {https: true}
    expect: {config: {transportSocketConnectTimeout: 15s, listenerFiltersTimeout: null}}
  - name: An HTTPS response gets `strict-transport-security`.
    defaults: ['Routing: HTTPS responses get', 'Gateway API: `strict-transport-security`']
    given: {https: true}
    expect: {requests: [{send: GET $PATH, status: 200, has: ['strict-transport-security: max-age=31536000']}]}
    differs:
      HTTPRoute:
        reason: Browsers remember it for a long time. Add it with a ResponseHeaderModifier.
        expect: {requests: [{send: GET $PATH, status: 200, lacks: [strict-transport-security]}]}
  - name: A request for the host of another HTTPS listener gets a 421.
    defaults: ['Routing: A request gets a 421']
    given: {https: true, listener: {protocol: HTTPS, hostname: other.example}}
    expect: {requests: [{send: GET $PATH, host: other.example, status: 421}]}
  - name: Access logs and tracing are disabled.
    defaults: ['Listeners: Access logs']
    expect: {config: {accessLog: null, tracing: null}}
  - name: New routes, timeouts, retries, limits and faults keep connections open.
    defaults: ['Connection draining: Gateway']
    given:
      routes: [{}]
      resources:
      - {type: Timeout, conf: {http: {requestTimeout: 7s}}}
      - {type: MeshRetry, to: {http: {numRetries: 2}}}
      - {type: RateLimit, conf: {http: {requests: 1, interval: 1h}}}
      - {type: MeshFaultInjection, to: {http: [{abort: {httpStatus: 418, percentage: 100}}]}}
    expect: {same_listeners: true}

- title: Policies
  rows:
  - name: A Timeout applies.
    given: {resources: [{type: Timeout, conf: {connectTimeout: 6s, http: {requestTimeout: 70s}}}]}
    expect:
      config: {connectTimeout: 6s, route.idleTimeout: 1800s}
      requests: [{send: GET $PATH, status: 200, backend: {'x-envoy-expected-rq-timeout-ms: 70000': 1}}]
  - name: A MeshTimeout applies, and changes only the fields that it sets.
    given: {resources: [{type: MeshTimeout, to: {http: {requestTimeout: 60s}}}]}
    expect:
      config: {connectTimeout: 2s, route.idleTimeout: 1800s}
      requests: [{send: GET $PATH, status: 200, backend: {'x-envoy-expected-rq-timeout-ms: 60000': 1}}]
  - name: A ClientTrafficPolicy sets timeouts and an access log.
    given:
      resources:
      - type: ClientTrafficPolicy
        on_gateway: {timeouts: {request: 60s, streamIdle: 70s, connectionIdle: 80s, requestHeaders: 7s}, accessLog: {path: /tmp/access.log}}
    expect:
      may_report: [Affected=True]
      config:
        route.timeout: 60s
        route.idleTimeout: 70s
        typedConfig.commonHttpProtocolOptions.idleTimeout: 80s
        requestHeadersTimeout: 7s
        accessLog.typedConfig.path: /tmp/access.log
  - name: A MeshTimeout overrides only the timeouts of a ClientTrafficPolicy that it sets.
    given:
      resources:
      - {type: ClientTrafficPolicy, on_gateway: {timeouts: {request: 60s, streamIdle: 70s}}}
      - {type: MeshTimeout, to: {http: {requestTimeout: 7s}}}
    expect: {may_report: [Affected=True], config: {route.timeout: 7s, route.idleTimeout: 70s}}
  - name: A ClientTrafficPolicy retries idempotent requests.
    given:
      routes: [{prefix: /503}]
      resources: [{type: ClientTrafficPolicy, on_gateway: {retry: {attempts: 2, codes: [503], backoff: 1ms}}}]
    expect:
      may_report: [Affected=True]
      requests:
      - {send: GET /503, status: 503, backend: {GET /503: 3}}
      - {send: POST /503, status: 503, backend: {POST /503: 1}}
  - name: A Retry applies.
    given:
      routes: [{prefix: /503}]
      resources: [{type: Retry, conf: {http: {numRetries: 1, retryOn: [gateway_error], backOff: {baseInterval: 1ms}}}}]
    expect: {requests: [{send: POST /503, status: 503, backend: {POST /503: 2}}]}
  - name: A MeshRetry applies.
    given:
      routes: [{prefix: /503}]
      resources: [{type: MeshRetry, to: {http: {numRetries: 2, retryOn: ['503'], backOff: {baseInterval: 1ms}}}}]
    expect: {requests: [{send: POST /503, status: 503, backend: {POST /503: 3}}]}
  - name: A CircuitBreaker applies, and can eject one of any number of endpoints.
    defaults: ['Endpoint selection: A CircuitBreaker detector']
    given: {resources: [{type: CircuitBreaker, conf: {thresholds: {maxRequests: 7}, detectors: {gatewayErrors: {consecutive: 8}}}}]}
    expect: {config: {thresholds.maxRequests: 7, consecutiveGatewayFailure: 8, alwaysEjectOneHost: true}}
  - name: A MeshCircuitBreaker applies.
    given: {resources: [{type: MeshCircuitBreaker, to: {connectionLimits: {maxRequests: 7}}}]}
    expect: {config: {thresholds.maxRequests: 7}}
  - name: A HealthCheck applies, and does not keep removed endpoints.
    defaults: ['Endpoint selection: A removed or unready endpoint', 'Endpoint selection: `Host` of a health check']
    given:
      resources: [{type: HealthCheck, conf: {interval: 7s, timeout: 1s, unhealthyThreshold: 1, healthyThreshold: 1, http: {path: /health}}}]
    expect: {config: {httpHealthCheck.path: /health, httpHealthCheck.host: null, healthChecks.interval: 7s, ignoreHealthOnHostRemoval: true}}
  - name: A MeshHealthCheck applies.
    given: {resources: [{type: MeshHealthCheck, to: {interval: 7s, http: {path: /health}}}]}
    expect: {config: {httpHealthCheck.path: /health, healthChecks.interval: 7s, ignoreHealthOnHostRemoval: true}}
  - name: A RateLimit applies, and responds with 429 or `RESOURCE_EXHAUSTED`.
    defaults: ['Requests and responses: Rate-limited requests']
    given: {resources: [{type: RateLimit, conf: {http: {requests: 1, interval: 1h}}}]}
    expect:
      requests:
      - {send: GET $PATH, status: 200}
      - {send: GET $PATH, status: 429}
      - {send: POST $PATH, headers: ['content-type: application/grpc'], status: 200, has: ['grpc-status: 8']}
  - name: A MeshRateLimit applies.
    given: {resources: [{type: MeshRateLimit, to: {local: {http: {requestRate: {num: 1, interval: 1h}}}}}]}
    expect: {requests: [{send: GET $PATH, status: 200}, {send: GET $PATH, status: 429}]}
  - name: A FaultInjection applies.
    given:
      resources:
      - {type: FaultInjection, destinations: [{match: {kuma.io/service: $APP, kuma.io/protocol: http}}], conf: {abort: {httpStatus: 418, percentage: 100}}}
    expect: {requests: [{send: GET $PATH, status: 418}]}
  - name: A MeshFaultInjection applies, even if no rule matches.
    given: {resources: [{type: MeshFaultInjection, to: {http: [{abort: {httpStatus: 418, percentage: 100}}]}}]}
    expect: {requests: [{send: GET $PATH, status: 418}, {send: GET /none, status: 418}]}
  - name: A MeshLoadBalancingStrategy applies.
    given: {resources: [{type: MeshLoadBalancingStrategy, to: {loadBalancer: {type: RingHash}, hashPolicies: [{type: Header, header: {name: x-user}}]}}]}
    expect: {config: {lbPolicy: RING_HASH, hashPolicy.header.headerName: x-user}}
  - name: A TrafficLog applies.
    given:
      resources:
      - {type: Mesh, name: default, logging: {backends: [{name: file, type: file, conf: {path: /tmp/access.log}}]}}
      - {type: TrafficLog, destinations: [{match: {kuma.io/service: '*'}}], conf: {backend: file}}
    expect: {config: {accessLog.typedConfig.path: /tmp/access.log}}
  - name: A MeshAccessLog applies.
    given: {resources: [{type: MeshAccessLog, to: {backends: [{type: File, file: {path: /tmp/access.log}}]}}]}
    expect: {config: {accessLog.typedConfig.path: /tmp/access.log}}
  - name: A TrafficTrace applies.
    given:
      resources:
      - {type: Mesh, name: default, tracing: {backends: [{name: zipkin, type: zipkin, sampling: 100, conf: {url: 'http://127.0.0.1:9/spans'}}]}}
      - {type: TrafficTrace, selectors: [{match: {kuma.io/service: $GATEWAY}}], conf: {backend: zipkin}}
    expect: {requests: [{send: GET $PATH, status: 200, backend: {x-b3-traceid: 1}}]}
  - name: A MeshTrace applies.
    given:
      resources:
      - {type: MeshTrace, spec: {targetRef: {kind: MeshGateway, name: $NAME}, default: {backends: [{type: OpenTelemetry, openTelemetry: {endpoint: '127.0.0.1:9'}}]}}}
    expect: {requests: [{send: GET $PATH, status: 200, backend: {traceparent: 1}}]}
  - name: A MeshMetric applies.
    given:
      resources:
      - {type: MeshMetric, spec: {targetRef: {kind: MeshGateway, name: $NAME}, default: {backends: [{type: Prometheus, prometheus: {port: 5670, path: /numbers}}]}}}
    expect: {config: {match.path: /numbers}}
  - name: A ProxyTemplate applies.
    given:
      resources:
      - type: ProxyTemplate
        selectors: [{match: {kuma.io/service: $GATEWAY}}]
        conf:
          imports: [gateway-proxy]
          modifications:
          - networkFilter:
              operation: patch
              match: {name: envoy.filters.network.http_connection_manager}
              value: |
                name: envoy.filters.network.http_connection_manager
                typedConfig:
                  '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                  preserveExternalRequestId: true
    expect: {requests: [{send: GET $PATH, headers: ['x-request-id: kept'], status: 200, backend: {'x-request-id: kept': 1}}]}
  - name: A MeshProxyPatch applies.
    given:
      resources:
      - type: MeshProxyPatch
        spec:
          targetRef: {kind: MeshGateway, name: $NAME}
          default:
            appendModifications:
            - virtualHost: {operation: Patch, match: {origin: gateway}, value: 'responseHeadersToAdd: [{header: {key: x-patched, value: here}}]'}
    expect: {requests: [{send: GET $PATH, status: 200, has: ['x-patched: here']}]}
  - name: A MeshTLS limits the TLS versions of connections to other proxies.
    given:
      resources:
      - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
      - {type: MeshTLS, spec: {rules: [{default: {tlsVersion: {min: TLS13, max: TLS13}}}]}}
    expect: {config: {tlsMinimumProtocolVersion: TLSv1_3}}
  - name: A MeshPassthrough has no effect, because a gateway forwards only to its backends.
    given: {resources: [{type: MeshPassthrough, spec: {default: {passthroughMode: All}}}]}
    expect: {requests: [{send: GET $PATH, status: 200}, {send: GET $PATH, host: 127.0.0.1, status: 404}]}
  - name: A TrafficPermission restricts the clients of a cross-mesh listener.
    given:
      listener: {protocol: HTTP, crossMesh: true}
      routes: [{on_other: true, hostnames: []}]
      resources:
      - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
      - {type: TrafficPermission, sources: [{match: {kuma.io/mesh: other, kuma.io/service: web}}], destinations: [{match: {kuma.io/service: $GATEWAY, listener: other}}]}
    expect: {config: {principalName.exact: 'kuma://kuma.io/service/web'}}
    differs: {HTTPRoute: {reason: A Gateway has no cross-mesh listeners.}}

- title: Edge policies
  rows:
  - name: A client cannot set `X-Real-IP`, `X-Forwarded-Host`, `X-Forwarded-Port` or `Forwarded`.
    defaults: ['Requests and responses: `X-Real-IP`']
    expect:
      requests:
      - send: GET $PATH
        headers: ['x-real-ip: forged', 'x-forwarded-host: forged', 'x-forwarded-port: forged', 'forwarded: forged']
        status: 200
        backend: {forged: 0}
  - name: The address rules of a gateway and a route add up, and a ClientTrafficPolicy sets whose `X-Forwarded-For` counts.
    given:
      routes: [{}]
      resources:
      - {type: ClientTrafficPolicy, on_gateway: {clientAddress: {trustedSources: [127.0.0.0/8]}}}
      - {type: AuthorizationPolicy, on_gateway: {sourceIPs: {allow: [192.0.2.0/24]}}}
      - {type: AuthorizationPolicy, on_route: {sourceIPs: {deny: [192.0.2.66]}}}
    expect:
      may_report: &affected [Affected=True]
      requests:
      - {send: GET $PATH, status: 403}
      - {send: GET /missing, status: 403}
      - {send: GET $PATH, headers: ['x-forwarded-for: 192.0.2.66'], status: 200, backend: {'x-real-ip: 192.0.2.66': 1}}
      - {send: GET /own, headers: ['x-forwarded-for: 192.0.2.7'], status: 200}
      - {send: GET /own, headers: ['x-forwarded-for: 192.0.2.66'], status: 403}
      - {send: GET /own, headers: ['x-forwarded-for: 198.51.100.1'], status: 403}
  - name: A gateway's JWT check and a route's claim rule both apply, and a CORS preflight needs no token.
    given:
      routes: [{}]
      resources:
      - {type: OpaqueSecret, name: jwks.ns, spec: {data: {jwks: '{"keys": [{"kty": "oct", "k": "c3ltbWV0cmljLWtleS1vZi1hdC1sZWFzdC0zMi1ieXRlcw"}]}'}}}
      - type: AuthenticationPolicy
        on_gateway: {jwt: {providers: [{issuer: test, jwks: {secretRef: {name: jwks}}}], claimToHeaders: [{claim: [sub], header: x-user}]}}
      - {type: AuthorizationPolicy, on_route: {allow: [{claims: [{claim: [sub], anyOf: [admin]}]}]}}
      - {type: CORSPolicy, on_gateway: {allowOrigins: ['https://a.example']}}
    expect:
      may_report: *affected
      same_listeners: true
      requests:
      - {send: GET $PATH, headers: ['origin: https://a.example'], status: 401, has: ['access-control-allow-origin: https://a.example']}
      - {send: OPTIONS /own, headers: ['origin: https://a.example', 'access-control-request-method: PUT'], status: 200, backend: {OPTIONS: 0}}
      - send: GET $PATH
        headers:
        - &anonymous 'authorization: Bearer eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJ0ZXN0IiwiZXhwIjo0MTAyNDQ0ODAwfQ.V0y4lfK71WvuhkwVtgJ9Sm_sbtClz1y7bwA-RoKr3lo'
        - 'x-user: forged'
        status: 200
        has: ['vary: Origin']
        backend: {forged: 0}
      - {send: GET /own, headers: [*anonymous], status: 403}
      - send: GET /own
        headers: ['authorization: Bearer eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJ0ZXN0IiwiZXhwIjo0MTAyNDQ0ODAwLCJzdWIiOiJhZG1pbiJ9.NSOhDVNgw7Zr9yw-rvbcKvFhc7w2X8rre2FO-XnLFeU']
        status: 200
        backend: {'x-user: admin': 1}
  - name: A route cannot turn off the authentication of its gateway.
    given:
      routes: [{}]
      resources:
      - &keys {type: OpaqueSecret, name: keys.ns, spec: {data: {shop: key-of-shop}}}
      - {type: AuthenticationPolicy, on_gateway: {apiKey: {secretRef: {name: keys}}}}
      - {type: AuthenticationPolicy, on_route: {none: {}}}
    expect:
      may_report: *affected
      reports: [is not overridable]
      requests:
      - {send: GET /own, status: 401}
      - {send: GET /own, headers: ['x-api-key: key-of-shop'], status: 200, backend: {'x-client: shop': 1, key-of-shop: 0}}
  - name: The policies of a gateway can exempt a route.
    given:
      routes: [{}]
      resources:
      - *keys
      - {type: AuthenticationPolicy, on_gateway: {apiKey: {secretRef: {name: keys}}, exemptRoutes: &exempt [{kind: $ROUTE_KIND, name: route-0}]}}
      - {type: AuthorizationPolicy, on_gateway: {sourceIPs: {allow: [192.0.2.1]}, exemptRoutes: *exempt}}
    expect:
      may_report: *affected
      requests:
      - {send: GET $PATH, status: 403}
      - {send: GET /own, headers: ['x-client: forged'], status: 200, backend: {forged: 0}}
  - name: A route can replace an `overridable` authentication.
    given:
      routes: [{}]
      resources:
      - *keys
      - {type: AuthenticationPolicy, on_gateway: {apiKey: {secretRef: {name: keys}}, overridable: true}}
      - {type: AuthenticationPolicy, on_route: {none: {}}}
    expect:
      may_report: *affected
      requests:
      - {send: GET $PATH, status: 401}
      - {send: GET /own, headers: ['x-client: forged'], status: 200, backend: {forged: 0}}
  - name: A login redirects only navigations, and a route can replace it if it is `overridable`.
    given:
      https: true
      routes: [{}]
      resources:
      - *keys
      # The name is that of the policy's IssuerRequest.
      - type: IssuerMetadata
        name: dac39690d4dba62177e8ce9ea44a960a.ns
        spec:
          keys: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'
          authorizationEndpoint: https://id.example/authorize
          tokenEndpoint: http://127.0.0.1:9/token
      - {type: AuthenticationPolicy, on_gateway: {oidc: {issuer: 'https://id.example', clientId: a, clientSecretRef: {name: keys}}, overridable: true}}
      - {type: AuthenticationPolicy, on_route: {none: {}}}
    expect:
      may_report: *affected
      requests:
      - {send: GET $PATH, status: 401}
      - {send: GET $PATH, headers: ['sec-fetch-mode: navigate'], status: 302, has: ['location: https://id.example/authorize']}
      - {send: GET /own, headers: ['x-id-token: forged'], status: 200, backend: {forged: 0}}
  - name: A restriction that cannot be enforced makes only its own routes answer 500.
    given: {routes: [{}], resources: [{type: AuthorizationPolicy, on_route: {allow: [{claims: [{claim: [sub], anyOf: [admin]}]}]}}]}
    expect:
      may_report: *affected
      reports: [claims need a verified token]
      requests: [{send: GET /own, status: 500}, {send: GET $PATH, status: 200}]
  - name: An authorization service decides about each request, and its failure gives 503.
    given:
      routes: [{}]
      resources:
      - {type: AuthorizationPolicy, on_gateway: {external: {backendRef: {name: $APP_NAME, port: 80}, timeout: 1m, http: {fixedPath: /check}}}}
      - {type: AuthorizationPolicy, on_route: {external: {backendRef: {name: $APP_NAME, port: 80}, timeout: 1m, http: {fixedPath: /503}}}}
    expect:
      may_report: *affected
      same_listeners: true
      requests:
      - {send: GET $PATH, status: 200, backend: {GET /check: 1}}
      - {send: GET /own, status: 503, backend: {GET /check: 1, GET /own: 0}}
  - name: A RateLimitPolicy follows `onError` while the zone cannot be asked.
    given:
      routes: [{}]
      resources:
      - {type: RateLimitPolicy, on_gateway: {requests: 1, interval: 1m}}
      - {type: RateLimitPolicy, on_route: {requests: 1, interval: 1m, onError: Deny}}
    expect: {may_report: *affected, same_listeners: true, requests: [{send: GET $PATH, status: 200}, {send: GET /own, status: 503}]}
  - name: A BodyLimitPolicy answers 413, and a CompressionPolicy and a SessionPersistencePolicy change responses.
    given:
      resources:
      - {type: BodyLimitPolicy, on_gateway: {maxRequestSize: 1Ki}}
      - {type: CompressionPolicy, on_gateway: {encodings: [br], minSize: 50}}
      - {type: SessionPersistencePolicy, on_gateway: {}}
    expect:
      same_listeners: true
      requests:
      - {send: POST $PATH, headers: ['content-length: 1025'], status: 413}
      - {send: GET $PATH, headers: ['accept: text/plain', 'accept-encoding: gzip, br'], status: 200, has: ['content-encoding: br', 'set-cookie: torii-session-']}
      - {send: GET $PATH, headers: ['accept: text/plain', 'accept-encoding: gzip'], status: 200, lacks: [content-encoding]}
  - name: A BackendTrafficPolicy sets the timeouts, limits and health check of backends.
    given: {resources: [{type: BackendTrafficPolicy, on_gateway: {timeouts: {connect: 3s}, limits: {maxRequests: 7}, healthCheck: {path: /up}}}]}
    expect: {config: {connectTimeout: 3s, thresholds.maxRequests: 7, httpHealthCheck.path: /up}}
    differs:
      MeshGatewayRoute: {reason: A MeshGateway uses Kuma's policies for its backends.}
      MeshHTTPRoute: {reason: A MeshGateway uses Kuma's policies for its backends.}
  - name: A GlobalTrafficPolicy's health endpoint answers 200 before any policy, and names no detail.
    given:
      resources:
      - {type: AuthorizationPolicy, on_gateway: {sourceIPs: {allow: [192.0.2.0/24]}}}
      - {type: GlobalTrafficPolicy, on_gateway: {health: {hosts: [{hostname: '*.test', requires: [/1]}]}}}
    expect:
      same_listeners: true
      requests:
      - {send: GET $PATH, status: 403}
      - {send: GET /.well-known/torii/health, status: 200, has: ['cache-control: no-store'], lacks: [x-envoy-]}
      - {send: 'GET /.well-known/torii/health?a=b', host: A.wildcard.test, status: 200}
  - name: The health endpoint answers 503 only for a hostname whose required path has no route, or a backend that refuses connections.
    given:
      routes: [{backends: [{service: $APP-down}]}]
      resources:
      - {type: Dataplane, networking: {address: $IP, inbound: [{port: 9, tags: {kuma.io/service: $APP-down, kuma.io/protocol: http}}]}}
      - type: GlobalTrafficPolicy
        on_gateway: {health: {hosts: [{hostname: exact.test, requires: [/1, /own]}, {hostname: b.wildcard.test, requires: [/1]}]}}
    expect:
      requests:
      - {send: GET /.well-known/torii/health, host: exact.test, status: 503, has: ['cache-control: no-store'], lacks: [x-envoy-]}
      - {send: GET /.well-known/torii/health, host: a.wildcard.test, status: 503, has: ['cache-control: no-store']}
      - {send: GET /.well-known/torii/health, host: 'B.wildcard.test:80', status: 200}
  - name: An ErrorPagePolicy gives browsers a page, and turns maintenance mode on.
    given:
      routes: [{}]
      resources:
      - {type: ErrorPagePolicy, on_gateway: {pages: [{statuses: [404], body: {inline: Sorry}}]}}
      - {type: ErrorPagePolicy, on_route: {maintenance: {retryAfter: 1m}}}
    expect:
      may_report: *affected
      same_listeners: true
      requests:
      - {send: GET /missing, headers: ['accept: text/html'], status: 404, has: ['content-type: text/html', 'content-length: 5']}
      - {send: GET /missing, status: 404, lacks: [text/html]}
      - {send: GET /own, status: 503, has: ['retry-after: 60']}
      - {send: GET $PATH, status: 200}
  - name: An HTTPRouteFilter rewrites the path with a regular expression.
    given: {routes: [{}], resources: [{type: HTTPRouteFilter, on_route: {pathRewrite: {pattern: '^/own/(.*)', substitution: '/\1/v2'}}}]}
    expect: {may_report: *affected, requests: [{send: 'GET /own/a?b', status: 200, backend: {'GET /a/v2?b ': 1}}]}
  - name: An HTTPRouteFilter answers at the gateway.
    given: {routes: [{}], resources: [{type: HTTPRouteFilter, on_route: {directResponse: {statusCode: 410, body: {inline: Gone}}}}]}
    expect: {may_report: *affected, requests: [{send: GET /own, status: 410, has: ['content-length: 4'], backend: {GET: 0}}]}

- title: Policies that use Kubernetes names
  rows:
  - name: A policy in the Gateway's namespace applies to it, and one in another namespace does not.
    given:
      resources:
      - type: MeshRateLimit
        labels: {k8s.kuma.io/namespace: ns, kuma.io/policy-role: consumer}
        spec: {to: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 1, interval: 1h}}}}}]}
      - type: MeshFaultInjection
        labels: {k8s.kuma.io/namespace: other, kuma.io/policy-role: consumer}
        spec: {to: [{targetRef: {kind: Mesh}, default: {http: [{abort: {httpStatus: 418, percentage: 100}}]}}]}
    expect: {requests: [{send: GET $PATH, status: 200}, {send: GET $PATH, status: 429}]}
    differs:
      MeshGatewayRoute: {reason: A MeshGateway has no namespace. The policies of its pods' namespace apply.}
      MeshHTTPRoute: {reason: A MeshGateway has no namespace. The policies of its pods' namespace apply.}
  - name: A policy can name one listener of a Gateway.
    given:
      listener: {protocol: HTTP}
      routes: [{on_other: true}]
      resources:
      - type: MeshFaultInjection
        spec:
          targetRef: {kind: Gateway, name: edge, namespace: ns, sectionName: other}
          to: [{targetRef: {kind: Mesh}, default: {http: [{abort: {httpStatus: 418, percentage: 100}}]}}]
    expect: {requests: [{send: GET $PATH, status: 200}, {send: GET /own, on_other: true, status: 418}]}
    differs:
      MeshGatewayRoute: {reason: Name the MeshGateway and the listener's tags.}
      MeshHTTPRoute: {reason: Name the MeshGateway and the listener's tags.}
  - name: A policy can name one HTTPRoute, and leaves the listeners and other routes as they are.
    given:
      routes: [{prefix: /own}]
      resources:
      - type: MeshRateLimit
        spec:
          targetRef: {kind: HTTPRoute, name: route-0, namespace: ns}
          to: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 1, interval: 1h}}}}}]
    expect:
      same_listeners: true
      requests:
      - {send: GET /own, host: exact.test, status: 200}
      - {send: GET /own, host: exact.test, status: 429}
      - {send: GET $PATH, status: 200}
    differs:
      MeshGatewayRoute: {reason: No policy can name a MeshGatewayRoute.}
      MeshHTTPRoute: {reason: Name the MeshHTTPRoute.}
  - name: A policy can name a Service, for its cluster and for the rules that have no other backend.
    given:
      resources:
      - type: MeshTimeout
        spec: {to: [{targetRef: {kind: Service, name: $APP_NAME, namespace: ns}, default: {connectionTimeout: 6s, http: {requestTimeout: 60s}}}]}
    expect:
      config: {connectTimeout: 6s}
      requests: [{send: GET $PATH, status: 200, backend: {'x-envoy-expected-rq-timeout-ms: 60000': 1}}]

- title: Warnings about routes
  rows:
  - name: A match that an earlier one shadows is reported.
    defaults: ['Routing: An unreachable match']
    given: {routes: [{}, {}]}
    expect: {reports: [can never match on host]}
    differs:
      MeshHTTPRoute:
        reason: Rules with equal matches are merged.
        expect: {requests: [{send: GET /own, status: 200}]}
  - name: A match that no request can satisfy is reported.
    given: {routes: [{prefix: /a/%2e%2e/b}]}
    expect: {reports: ['matches[0]: can never match: requests for /a/%2e%2e/b are normalized to /b']}
  - name: A redirect to the URL of the request is reported.
    defaults: ['Routing: `torii status` reports redirect loops']
    given:
      routes:
      - backends: []
        filters:
          MeshGatewayRoute: [{redirect: {statusCode: 302, path: {replacePrefixMatch: /own}}}]
          HTTPRoute: [{type: RequestRedirect, requestRedirect: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /own}}}]
    expect: {reports: [redirect loop]}
  - name: A rule whose backends all have the weight 0 responds with 500, and is reported.
    given: {routes: [{backends: [{weight: 0}]}]}
    expect:
      reports: ['backendRefs[0]: all backends of the rule have weight 0, so its requests fail with 500']
      requests: [{send: GET /own, status: 500, backend: {GET /own: 0}}]
    differs:
      MeshGatewayRoute:
        reason: It cannot tell 0 from an absent weight, so the backends get equal shares.
        expect: {requests: [{send: GET /own, status: 200}]}
  - name: A TCP rule whose backends all have the weight 0 is reported.
    given: {listener: {protocol: TCP}, routes: [{on_other: true, backends: [{weight: 0}]}]}
    expect:
      reports: ['backendRefs[0]: all backends of the rule have weight 0, so its connections fail']
      may_report: [the listener is not served]
    differs:
      MeshGatewayRoute:
        reason: It cannot tell 0 from an absent weight, so the backends get equal shares.
        expect: {config: {maxConnectAttempts: 5}}
  - name: A backend without endpoints responds with 503, and is reported.
    defaults: ['Routing: The share of a backend']
    given:
      routes: [{backends: [{service: $APP-empty, kubernetes: empty}]}]
      resources: [{type: BackendService, name: empty.ns, spec: {ports: [{port: 80, endpoints: []}]}}]
    expect:
      reports: [fail with 503]
      requests: [{send: GET /own, host: exact.test, status: 503}]
  - name: A backend whose sidecar denies the gateway is reported.
    given:
      routes: [{backends: [{service: closed}]}]
      resources:
      - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
      - {type: Dataplane, networking: {address: $IP, inbound: [{port: 9, tags: {kuma.io/service: closed, kuma.io/protocol: http}}]}}
      - {type: TrafficPermission, sources: [{match: {kuma.io/service: web}}], destinations: [{match: {kuma.io/service: closed}}]}
    expect: {reports: [add the gateway to its sources], may_report: [denies a gateway]}
  - name: A route whose hostnames match no listener is reported.
    given: {listener: {protocol: HTTP, hostname: other.example}, routes: [{on_other: true, hostnames: [a.example]}]}
    expect: {reports: [hostname]}
  - name: A hostname that matches no listener is reported, even if the route has others that do.
    given: {listener: {protocol: HTTP, hostname: other.example}, routes: [{on_other: true, hostnames: [a.example, other.example]}]}
    expect: {reports: [a.example is not served]}
    differs:
      HTTPRoute:
        reason: The specification ignores such hostnames, so that a route can have several parents.
        expect: {}
  - name: An HTTP route that selects only a TCP listener is reported.
    given: {listener: {protocol: TCP}, routes: [{on_other: true, prefix: /own}]}
    expect: {reports: [no selected listener has a matching protocol], may_report: [the listener is not served]}
    differs:
      HTTPRoute:
        reason: The route is not accepted.
        expect: {reports: [Accepted=False]}
  - name: A route hostname that no certificate matches is reported.
    given: {https: true, routes: [{hostnames: [a.example]}]}
    expect: {reports: [matches a.example, so clients will reject the connection]}
  - name: On a wildcard listener, a route serves only its own hostnames.
    defaults: ['Routing: On a listener such as']
    given: {listener: {protocol: HTTP, hostname: '*.example'}, routes: [{on_other: true, hostnames: [a.example]}]}
    expect:
      requests:
      - {send: GET /own, on_other: true, host: a.example, status: 200}
      - {send: GET /own, on_other: true, host: b.example, status: 404}
    differs:
      MeshGatewayRoute:
        reason: It serves all hosts of the listener, as in Kuma. This is reported.
        expect: {reports: ['the route serves all of *.example'], requests: [{send: GET /own, on_other: true, host: b.example, status: 200}]}
  - name: A host that a route names also gets the routes without hostnames.
    defaults: ['Routing: A host that a route names']
    given: {routes: [{hostnames: []}]}
    expect: {requests: [{send: GET /own, status: 200}]}
    differs:
      MeshGatewayRoute:
        reason: It gets only the routes that name it, as in Kuma. The skipped routes are reported.
        expect: {reports: [the route is skipped], requests: [{send: GET /own, status: 404}]}

- title: Warnings about policies
  rows:
  - name: A request timeout above the stream idle timeout is reported.
    given: {resources: [{type: MeshTimeout, to: {http: {requestTimeout: 1h}}}]}
    expect: {reports: [exceeds the stream idle timeout]}
  - name: A Timeout with only a `grpc` section, for a service without gRPC, is reported.
    given: {resources: [{type: Timeout, conf: {grpc: {maxStreamDuration: 1h}}}]}
    expect: {reports: ['conf.grpc: has no effect']}
  - name: A TrafficLog from the gateway to one service is reported.
    given: {resources: [{type: TrafficLog}]}
    expect: {reports: ['destinations: has no effect on']}
  - name: A TrafficLog from all clients to one of the gateway's backends is reported.
    given: {resources: [{type: TrafficLog, sources: [{match: {kuma.io/service: '*'}}]}]}
    expect: {reports: ['destinations: has no effect on']}
  - name: A TrafficLog or TrafficTrace whose backend is not in the Mesh is reported.
    given:
      resources:
      - {type: TrafficLog, destinations: [{match: {kuma.io/service: '*'}}], conf: {backend: missing}}
      - {type: TrafficTrace, selectors: [{match: {kuma.io/service: $GATEWAY}}], conf: {backend: missing}}
    expect: {reports: [logging backend not found, tracing backend not found]}
  - name: A TrafficPermission for a listener that accepts any client is reported.
    given:
      resources:
      - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
      - {type: TrafficPermission, sources: [{match: {kuma.io/service: web}}], destinations: [{match: {kuma.io/service: $GATEWAY}}]}
    expect: {reports: ['destinations: has no effect on the listeners of']}
  - name: A MeshTrafficPermission for the gateway is reported.
    given:
      resources:
      - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
      - {type: MeshTrafficPermission, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}}
      - {type: MeshTrafficPermission, spec: {targetRef: {kind: MeshService, name: $GATEWAY}, from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]}}
    expect: {reports: ['spec.targetRef: has no effect on builtin gateways']}
  - name: A TrafficRoute or VirtualOutbound for the gateway is reported.
    given:
      resources:
      - {type: TrafficRoute, conf: {destination: {kuma.io/service: other}}}
      - type: VirtualOutbound
        selectors: [{match: {kuma.io/service: $GATEWAY}}]
        conf: {host: '{{.service}}.test', port: '80', parameters: [{name: service, tagKey: kuma.io/service}]}
    expect: {reports: ['sources: has no effect on builtin gateways', 'selectors: has no effect on builtin gateways']}
  - name: An affinity tag that the gateway does not have is reported.
    given: {resources: [{type: MeshLoadBalancingStrategy, to: {localityAwareness: {localZone: {affinityTags: [{key: rack}]}}}}]}
    expect: {reports: ["'rack' has no effect on a proxy without that tag"]}
    differs:
      HTTPRoute:
        reason: The endpoints of a Kubernetes Service have no tags, so every affinity tag is reported.
        expect: {reports: ['affinityTags: has no effect on a backend of kind Service']}
  - name: Such an affinity tag is reported if the backend is a mesh service.
    given:
      routes: [{backends: [{service: $APP}]}]
      resources: [{type: MeshLoadBalancingStrategy, to: {localityAwareness: {localZone: {affinityTags: [{key: rack}]}}}}]
    expect: {reports: ["'rack' has no effect on a proxy without that tag"], may_report: [has no effect on a backend of kind Service]}
  - name: A patch that matches nothing is reported.
    given:
      resources:
      - {type: MeshProxyPatch, spec: {targetRef: {kind: MeshGateway, name: $NAME}, default: {appendModifications: [{cluster: {operation: Remove, match: {name: missing}}}]}}}
    expect: {reports: ['appendModifications[0]']}
  - name: Metrics backends in the Mesh are reported.
    given: {resources: [{type: Mesh, name: default, metrics: {enabledBackend: prometheus, backends: [{name: prometheus, type: prometheus}]}}]}
    expect: {reports: ['metrics: has no effect']}

not_compared:
  'Limits: Client connections': The proxy's bootstrap sets it, which does not depend on routes.
  "Listeners: Envoy's stats for each": The proxy's bootstrap sets it, which does not depend on routes.
  "Listeners: Envoy's traffic stats": The proxy's bootstrap sets it, which does not depend on routes.
  'Listeners: A listener that Envoy rejects': The zone's xDS server decides it, from Envoy's response.
  'Endpoint selection: An instance or ingress that lost': It orders the endpoints of a mesh service, whichever route uses it.
  "Endpoint selection: A backend's first DNS lookup": The zone's xDS server decides it, from the cluster alone.
  "Endpoint selection: The proxy's DNS server is down": It concerns Envoy's cluster, whichever route uses it.
  'Requests and responses: Rate limit counters': It concerns a sequence of updates, and this test runs each configuration once.
  'Listeners: Server-first protocols at a sidecar': It concerns only sidecars.
  'Listeners: In a STRICT mesh': It concerns only sidecars.
  'Connection draining: Sidecar': It concerns only sidecars.
  'Gateway API: TLS to a backend': It concerns only backends with a BackendTLSPolicy.
  'Gateway API: Request timeout of a GRPCRoute': It concerns only GRPCRoutes.
