# A case for each field of each policy kind. fields.py reads this file.
#
# A kind has groups. A group's `base` is a valid spec, and each entry of `set` is one case: a path, and a value that differs from
# that in `base` and from the default. All entries of `set` can be combined. Those of `alone` cannot. `invalid` has
# the fields without a valid value other than the default. They are judged in the same way, but need not be green anywhere.
#
#   beside      other policies that the fields need, each with the place of its target
#   shows       where the effect is, if it is not in the output of `torii translate`: `status`, or for a running zone `keys` or `failover`
#   text        what a running zone's configuration has with the field, and not without it
#   also_in     a list that can hold the same spec, and whose fields the group also covers
#
# $route and $routeKind stand for the route of the site, or in a policy of that route for one that outranks it,
# and $bypassPort for its open listener.
shared:
  - &provider {issuer: "https://id.example.com"}
  - &jwt {providers: [*provider]}
  - &oidc {issuer: "https://id.example.com", clientId: gateway, clientSecretRef: {name: login, key: first}}
  - &apiKey {secretRef: {name: keys}}
  - &service {name: helper, port: 80}
  - &addresses {allow: [192.0.2.0/24]}
  - &route {kind: $routeKind, name: $route}
  - &token [listener, AuthenticationPolicy, {jwt: *jwt}]
  - &certificate [listener, ClientTrafficPolicy, {clientCertificate: {caRef: {name: ca}}}]
  - &everywhere [{from: Any, to: Any}]
  - &exemptions
    exemptRoutes: [*route]
  - &exempt-parts
    exemptRoutes.0.sectionName: second
    exemptRoutes.0.namespace: other
  - &bypasses
    intendedBypasses: [{hostname: shop.example.com}]
    intendedBypasses.0.port: $bypassPort

kinds:
  AuthenticationPolicy:
    - base: {apiKey: *apiKey}
      also_in: anyOf
      set:
        apiKey.secretRef.name: more-keys
        apiKey.clientHeader: x-caller
        apiKey.from: [{header: x-key}]
      alone:
        apiKey.from.0.cookie: key
        apiKey.from.0.query: key
    - base: {basic: {secretRef: {name: users, key: first}}}
      also_in: anyOf
      set:
        basic.realm: staff
        basic.userHeader: x-name
        basic.secretRef.key: second
      alone:
        basic.secretRef.name: more-users
    - base: {jwt: *jwt}
      also_in: anyOf
      set:
        jwt.providers.0.issuer: https://login.example.com
        jwt.providers.0.audiences: [shop]
        jwt.claimToHeaders: [{claim: sub, header: x-subject}]
        jwt.from: [{header: x-token}]
        jwt.removeToken: true
      alone:
        jwt.from.0.cookie: token
        jwt.from.0.query: token
    - base: {jwt: {providers: [{<<: *provider, jwks: {secretRef: {name: signing, key: first}}}]}}
      also_in: anyOf
      alone:
        jwt.providers.0.jwks.secretRef.key: second
        jwt.providers.0.jwks.secretRef.name: more-signing
    # test_fields.py starts the servers that have the key.
    - base: {jwt: {providers: [{<<: *provider, jwks: {url: "https://localhost:7801/keys"}}]}}
      also_in: anyOf
      shows: keys
      text: fetched-key
      alone:
        jwt.providers.0.caRef.name: keys-ca
        jwt.providers.0.jwks.url: http://127.0.0.1:7800/keys
    - base: {jwt: {providers: [{<<: *provider, jwks: {url: "http://id.example.com/keys", backendRef: {name: absent, port: 7800}}}]}}
      also_in: anyOf
      shows: keys
      text: fetched-key
      alone:
        jwt.providers.0.jwks.backendRef: {group: torii.io, kind: Host, name: 127.0.0.1, port: 7800}
    - base: {jwt: {providers: [{<<: *provider, jwks: {url: "http://id.example.com/keys", backendRef: {name: keys, port: 81}}}]}}
      also_in: anyOf
      shows: keys
      text: fetched-key
      alone:
        jwt.providers.0.jwks.backendRef.port: 80
        jwt.providers.0.jwks.backendRef.namespace: other
    - base: {jwt: {providers: [{<<: *provider, jwks: {url: "http://id.example.com/keys", backendRef: {name: keys, port: 80}}}]}}
      also_in: anyOf
      shows: keys
      text: fetched-key
      invalid:
        jwt.providers.0.jwks.backendRef.weight: 5
    - base: {oidc: *oidc}
      also_in: anyOf
      set:
        oidc.issuer: https://login.example.com
        oidc.clientId: shop
        oidc.clientSecretRef.key: second
        oidc.authorizationParameters: {prompt: consent}
        oidc.caRef.name: ca
        oidc.callbackPath: /callback
        oidc.logoutPath: /logout
        oidc.postLogoutRedirectURL: https://shop.example.com/goodbye
        oidc.claimToHeaders: [{claim: sub, header: x-subject}]
        oidc.forwardAccessToken: true
        oidc.forwardIDToken: true
        oidc.refresh: false
        oidc.scopes: [email]
      alone:
        oidc.clientSecretRef.name: other-login
    - base: {oidc: {<<: *oidc, backendRef: *service}}
      also_in: anyOf
      alone:
        oidc.backendProtocol: HTTP
        oidc.backendRef: {group: torii.io, kind: Host, name: 192.0.2.9, port: 80}
        oidc.backendRef.namespace: other
        oidc.backendRef.port: 81
      invalid:
        oidc.backendRef.weight: 5
    - base: {anyOf: [{apiKey: *apiKey}, {sourceIPs: [192.0.2.0/24]}]}
      set:
        anyOf.1.sourceIPs: [198.51.100.0/24]
    - beside: [[gateway, AuthenticationPolicy, {apiKey: *apiKey, overridable: true}]]
      alone:
        none: {}
    - base: {apiKey: *apiKey}
      beside: [[filter, AuthenticationPolicy, {jwt: *jwt}]]
      alone:
        overridable: true
    - {base: {apiKey: *apiKey}, alone: *exemptions}
    - {base: {apiKey: *apiKey, <<: *exemptions}, alone: *exempt-parts}
    - {base: {apiKey: *apiKey}, alone: *bypasses, shows: status}

  AuthorizationPolicy:
    - set:
        sourceIPs.allow: [192.0.2.0/24]
        sourceIPs.deny: [192.0.2.1]
    - base: {allow: [{claims: [{claim: groups, anyOf: [staff]}]}]}
      beside: [*token]
      set:
        allow.0.claims.0.claim: roles
        allow.0.claims.0.anyOf: [admin]
    - beside: [*certificate]
      set:
        allow.0.clientCertificate.dnsNames: [client.example.com]
        allow.0.clientCertificate.uris: ["spiffe://example.com/client"]
    - base: {external: {backendRef: *service}}
      set:
        external.backendRef.port: 81
        external.forwardBody.maxSize: 1000
        external.http.allowedHeaders: [x-team]
        external.http.allowedResponseHeaders: [x-role]
        external.http.originalURIHeader: x-original-uri
        external.http.path: /check
        external.onError: Allow
        external.timeout: 7s
      alone:
        external.backendRef: {group: torii.io, kind: Host, name: 192.0.2.9, port: 80}
        external.backendRef.namespace: other
        external.http.fixedPath: /check
        external.protocol: GRPC
      invalid:
        external.backendRef.weight: 5
    - base: {external: {backendRef: *service, protocol: GRPC}}
      alone:
        external.grpc.allowedHeaders: [x-team]
    - {base: {sourceIPs: *addresses}, alone: *exemptions}
    - {base: {sourceIPs: *addresses, <<: *exemptions}, alone: *exempt-parts}
    - {base: {sourceIPs: *addresses}, alone: *bypasses, shows: status}

  BackendTLSPolicy:
    - base: {validation: {hostname: app.example.com, caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}
      set:
        validation.hostname: backend.example.com
        validation.caCertificateRefs.0.name: other-ca
        validation.subjectAltNames: [{type: Hostname, hostname: name.example.com}]
      alone:
        validation: {hostname: app.example.com, wellKnownCACertificates: System}
        validation.subjectAltNames.0: {type: URI, uri: "spiffe://example.com/app"}
      invalid:
        options: {example.com/setting: "on"}
        validation.caCertificateRefs.0.group: example.com
        validation.caCertificateRefs.0.kind: Secret
        validation.caCertificateRefs.0.namespace: other

  BackendTrafficPolicy:
    - set:
        limits.maxConnections: 11
        limits.maxPendingRequests: 12
        limits.maxRequests: 13
        timeouts.connect: 3s
        timeouts.connectionIdle: 7s
    - set: {limits.maxRequestsPerSecond: 14}
    - base: {outlierDetection: {}}
      set: {outlierDetection.consecutiveErrors: 7, outlierDetection.ejectionTime: 40s}
    - base: {faultInjection: {status: 500}}
      set: {faultInjection.delay: 2s, faultInjection.percent: 10, faultInjection.status: 502}
    # The default depends on the protocol.
    - base: {loadBalancer: RoundRobin}
      set: {loadBalancer: LeastRequest}
    - base: {healthCheck: {path: /ready}}
      set:
        healthCheck.healthyThreshold: 3
        healthCheck.hostname: check.example.com
        healthCheck.interval: 7s
        healthCheck.path: /health
        healthCheck.statuses: [202]
        healthCheck.timeout: 3s
        healthCheck.unhealthyThreshold: 4
    - base: {healthCheck: {}}
      set: {healthCheck.grpcService: shop}
  BodyLimitPolicy:
    - set: {maxRequestSize: 1Mi}
    - {base: {maxRequestSize: 1Mi}, alone: *exemptions}
    - {base: {maxRequestSize: 1Mi, <<: *exemptions}, alone: *exempt-parts}

  ClientTrafficPolicy:
    - set: {metricsPort: 5670}
    - base: {tracing: {endpoint: "192.0.2.9:4317"}}
      set:
        tracing.endpoint: http://192.0.2.9:4318
        tracing.percent: 10
    - set:
        accessLog.path: /var/log/access.log
        escapedSlashes: Reject
        headers.maxSize: 32Ki
        headers.underscores: Drop
        http3.advertisedPort: 8443
        retry.attempts: 3
        retry.backoff: 70ms
        retry.codes: [502]
        timeouts.connectionIdle: 7m
        timeouts.request: 17s
        timeouts.requestHeaders: 27s
        timeouts.streamIdle: 37s
        timeouts.upload: 47s
        tls.minVersion: "1.3"
        upgrades: [example]
      alone:
        tls.maxVersion: "1.2"
        tls.certificateLoading: OnDemand
    # The default depends on clientAddress.
    - base: {headers: {forwarded: Remove}}
      set: {headers.forwarded: Set}
    # The default depends on the kind of the gateway.
    - base: {mergeSlashes: false}
      set: {mergeSlashes: true}
    - beside: [[route, AuthorizationPolicy, {sourceIPs: *addresses}]]
      alone: {ambiguousPaths: Allow}
    - base: {clientAddress: {trustedSources: [192.0.2.0/24]}}
      set:
        clientAddress.trustedSources: [198.51.100.0/24]
        clientAddress.forwardedForHops: 2
        clientAddress.proxyProtocol: true
      alone:
        clientAddress.header: x-client-address
    - base: {clientCertificate: {caRef: {name: ca}}}
      set:
        clientCertificate.caRef.name: other-ca
        clientCertificate.forward: true
        clientCertificate.mode: Optional
    - {base: {clientCertificate: {caRef: {name: ca}}}, alone: *bypasses, shows: status}

  CompressionPolicy:
    - base: {encodings: [gzip]}
      set:
        encodings: [br]
        contentTypes: [text/csv]
        minSize: 4Ki

  CORSPolicy:
    - base: {allowOrigins: ["https://a.example.com"]}
      set:
        allowOrigins: ["https://b.example.com"]
        allowCredentials: true
        allowHeaders: [x-team]
        allowMethods: [PUT]
        exposeHeaders: [x-role]
        maxAge: 77

  ErrorPagePolicy:
    - set:
        maintenance.exceptSourceIPs: [192.0.2.0/24]
        maintenance.retryAfter: 7m
    - base: {pages: [{statuses: [503], body: {inline: Sorry}}]}
      set:
        pages.0.statuses: [502]
        pages.0.body.inline: Try again
        pages.0.contentType: text/plain
        pages.0.from: Any
    - base: {pages: [{statuses: [503], body: {configMapRef: {name: pages, key: first}}}]}
      alone:
        pages.0.body.configMapRef.key: second
        pages.0.body.configMapRef.name: more-pages

  GlobalTrafficPolicy:
    - base: {health: {}}
      set:
        health.path: /healthy
        health.minHealthyPercent: 70
    # The rule for /admin then has another health than that for /.
    - base: {health: {}}
      beside: [[route, HTTPRouteFilter, {directResponse: {statusCode: 200}}]]
      alone:
        health.hosts: [{hostname: shop.example.com, requires: [/admin]}]
    # 127.0.0.32 is the proxy in west.
    - base: {health: {}}
      shows: failover
      text: 127.0.0.32
      alone:
        failover.zones: *everywhere
    - base: {failover: {zones: *everywhere}}
      shows: failover
      text: "16443"
      alone:
        failover.port: 16443
    - base: {failover: {zones: [{from: [west], to: [east]}]}}
      beside: [[gateway, GlobalTrafficPolicy, {failover: {zones: *everywhere}}]]
      shows: failover
      text: 127.0.0.32
      alone:
        failover.zones: [{from: [east], to: [west]}]

  HTTPRouteFilter:
    - base: {directResponse: {body: {inline: Hello}}}
      set:
        directResponse.body.inline: Goodbye
        directResponse.contentType: text/html
        directResponse.statusCode: 202
    - base: {directResponse: {body: {configMapRef: {name: pages, key: first}}}}
      alone:
        directResponse.body.configMapRef.key: second
        directResponse.body.configMapRef.name: more-pages
    - base: {pathRewrite: {pattern: old, substitution: new}}
      set:
        pathRewrite.pattern: former
        pathRewrite.substitution: latest

  RateLimitPolicy:
    - base: &limit {requests: 10, interval: 1s}
      set:
        requests: 70
        interval: 7s
        key: [{clientAddress: true}]
        onError: Deny
      alone:
        mode: Shadow
        key.0.header: x-team
    - {base: *limit, beside: [*token], alone: {key.0.claim: sub}}
    - {base: *limit, beside: [[listener, AuthenticationPolicy, {apiKey: *apiKey}]], alone: {key.0.client: true}}
    - {base: *limit, alone: *exemptions}
    - {base: {<<: [*limit, *exemptions]}, alone: *exempt-parts}

  SessionPersistencePolicy:
    - set:
        absoluteTimeout: 7h
        sameSite: Strict
        sessionName: visit
