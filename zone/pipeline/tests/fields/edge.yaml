# The edge policies, and the objects that they refer to.
anchors:
- &targets
  - oneOf:
    - {group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: https}
    - {kind: MeshGateway, name: edge, mesh: default, tags: {side: a}}
- &claims [{claim: [sub], header: x-user}]
- &body {oneOf: [{inline: a}, {configMapRef: {name: texts, key: a}}]}
- &api {group: '', kind: Service, name: api, namespace: shop, port: 80}
- &on_gateway [{kind: Gateway, name: edge}]
- &exempt [{kind: {oneOf: [HTTPRoute, GRPCRoute]}, name: a, namespace: shop, sectionName: a}]
- &jwt {type: AuthenticationPolicy, name: jwt.shop, spec: {targetRefs: *on_gateway, jwt: {providers: [{issuer: 'https://id.example'}]}}}
- &api_key {type: AuthenticationPolicy, name: keys.shop, spec: {targetRefs: *on_gateway, apiKey: {secretRef: {name: keys}}}}
- &keys {type: OpaqueSecret, name: keys.shop, spec: {data: {a: a}}}
- &texts {type: ConfigMapData, name: texts.shop, spec: {data: {a: a, ax: b}}}
- &ca {type: CABundle, name: ca.shop, spec: {certificates: $CERTIFICATE}}

zone:
- {type: GatewayClass, name: torii, spec: {controllerName: torii.io/gateway-controller}}
- {type: Dataplane, name: edge, networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_shop_gateway, torii.io/gateway: shop/edge}}}}
- {type: Gateway, name: edge.shop, spec: {gatewayClassName: torii, listeners: [{name: https, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: pair}]}}]}}
- {type: BackendService, name: api.shop, spec: {ports: [{port: 80, endpoints: [{address: 10.0.0.3, port: 80}]}]}}
- {type: HTTPRoute, name: a.shop, spec: {parentRefs: [{name: edge}], rules: [{name: a, backendRefs: [*api]}]}}
- {type: Dataplane, name: kuma, networking: {address: 10.0.0.4, gateway: {type: BUILTIN, tags: {kuma.io/service: kuma}}}}
- {type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: kuma}}], conf: {listeners: [{port: 8080, protocol: HTTP, tags: {side: a}}]}}
- type: MeshGatewayRoute
  name: a
  selectors: [{match: {kuma.io/service: kuma}}]
  conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: api}}]}]}}

cases:
- - type: AuthenticationPolicy
    name: a.shop
    spec:
      oneOf:
      - {targetRefs: *targets, apiKey: &key_settings {secretRef: {name: keys}, from: [{header: a}, {query: a}, {cookie: a}], clientHeader: a}}
      - {targetRefs: *on_gateway, basic: &basic_settings {secretRef: {name: credentials, key: users}, realm: a, userHeader: a}}
      - targetRefs: *on_gateway
        jwt: &jwt_settings
          providers: [{issuer: a, audiences: [a], jwks: {secretRef: {name: credentials, key: jwks}}}]
          claimToHeaders: *claims
          removeToken: true
          from: [{header: b}, {query: b}, {cookie: b}]
      - targetRefs: *on_gateway
        oidc: &oidc_settings
          issuer: https://id.example
          clientId: a
          clientSecretRef: {name: credentials, key: client}
          scopes: [a]
          callbackPath: /a
          logoutPath: /b
          refresh: false
          forwardAccessToken: true
          forwardIDToken: true
          postLogoutRedirectURL: https://a.example/a
          authorizationParameters: {prompt: consent}
          claimToHeaders: *claims
          caRef: {name: ca}
      - targetRefs: *on_gateway
        anyOf: [{jwt: *jwt_settings}, {oidc: *oidc_settings}, {apiKey: *key_settings}, {basic: *basic_settings}, {sourceIPs: [192.0.2.1]}]
      - {targetRefs: *on_gateway, oidc: &internal {<<: *oidc_settings, backendRef: *api, backendProtocol: HTTP}}
      - {targetRefs: *on_gateway, anyOf: [{oidc: *internal}]}
      - {targetRefs: *on_gateway, oidc: &weighted {<<: *oidc_settings, backendRef: {<<: *api, weight: 1}}}
      - {targetRefs: *on_gateway, anyOf: [{oidc: *weighted}]}
  - *keys
  - *ca
  - {type: OpaqueSecret, name: credentials.shop, spec: {data: {client: a, users: 'a:$2y$05$abcdefghijklmnopqrstuvABCDEFGHIJKLMNOPQRSTUVWXYZ01234', jwks: '{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}'}}}
- - {type: AuthenticationPolicy, name: a.shop, spec: {targetRefs: *on_gateway, apiKey: {secretRef: {name: keys}}, overridable: true}}
  - {type: AuthenticationPolicy, name: b.shop, spec: {targetRefs: [{kind: HTTPRoute, name: a}], none: {}}}
- [*keys, *api_key]
- [{type: AuthenticationPolicy, name: a.shop, spec: {targetRefs: *on_gateway, exemptRoutes: *exempt, apiKey: {secretRef: {name: keys}}}}, *keys]
- [{type: AuthorizationPolicy, name: a.shop, spec: {targetRefs: *on_gateway, exemptRoutes: *exempt, sourceIPs: {allow: [192.0.2.1]}}}]
- [{type: BodyLimitPolicy, name: a.shop, spec: {targetRefs: *on_gateway, exemptRoutes: *exempt, maxRequestSize: 1Ki}}]
- [{type: RateLimitPolicy, name: a.shop, spec: {targetRefs: *on_gateway, exemptRoutes: *exempt, requests: 1, interval: 1s, key: [{clientAddress: true}]}}]
- - type: AuthorizationPolicy
    name: a.shop
    spec:
      oneOf:
      - {targetRefs: *targets, sourceIPs: {allow: [192.0.2.1], deny: [192.0.2.2]}}
      - {targetRefs: *on_gateway, allow: [{claims: [{claim: [a], anyOf: [a]}], clientCertificate: {dnsNames: [a], uris: [a]}}]}
      - targetRefs: *on_gateway
        external:
          oneOf:
          - backendRef: *api
            forwardBody: {maxSize: 1}
            timeout: 2s
            onError: Allow
            http: {path: /a, originalURIHeader: a, allowedHeaders: [a], allowedResponseHeaders: [a]}
          - {protocol: HTTP, backendRef: *api}
          - {backendRef: *api, http: {fixedPath: /a}}
          - {protocol: GRPC, backendRef: *api, grpc: {allowedHeaders: [a]}}
          - {backendRef: {<<: *api, weight: 1}}
  - *jwt
- - type: BackendTrafficPolicy
    name: a.shop
    spec:
      oneOf:
      - {targetRefs: *on_gateway, timeouts: {connect: 3s, connectionIdle: 7s}, loadBalancer: RoundRobin}
      - {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: a, sectionName: a}], limits: {maxConnections: 1, maxPendingRequests: 2, maxRequests: 3}}
      - {targetRefs: *on_gateway, healthCheck: {path: /a, statuses: [201], hostname: a.example, interval: 3s, timeout: 2s, unhealthyThreshold: 3, healthyThreshold: 2}}
      - {targetRefs: [{kind: GRPCRoute, name: b}], healthCheck: {grpcService: a}}
      - {targetRefs: *on_gateway, outlierDetection: {consecutiveErrors: 7, ejectionTime: 40s}}
      - {targetRefs: [{kind: HTTPRoute, name: a}], limits: {maxRequestsPerSecond: 4}, faultInjection: {delay: 2s, status: 502, percent: 10}}
      - {targetRefs: [{kind: Gateway, name: edge, mesh: default, tags: {side: a}}], healthCheck: {}}
  - {type: GRPCRoute, name: b.shop, spec: {parentRefs: [{name: edge}], hostnames: [b.example], rules: [{backendRefs: [*api]}]}}
- [{type: BodyLimitPolicy, name: a.shop, spec: {targetRefs: *targets, maxRequestSize: 1Ki}}]
- - type: ClientTrafficPolicy
    name: a.shop
    spec:
      oneOf:
      - {targetRefs: *targets, clientAddress: {trustedSources: [192.0.2.1], forwardedForHops: 2, proxyProtocol: true}, escapedSlashes: Reject}
      - {targetRefs: *on_gateway, clientAddress: {trustedSources: [192.0.2.1], header: a}}
      - {targetRefs: *on_gateway, timeouts: {request: 7s, streamIdle: 70s, connectionIdle: 80s, requestHeaders: 3s, upload: 9s}}
      - {targetRefs: *on_gateway, retry: {attempts: 2, codes: [503], backoff: 1s}, accessLog: {path: /tmp/access.log}}
      - {targetRefs: *on_gateway, tracing: {endpoint: "192.0.2.9:4317", percent: 10}, metricsPort: 5670}
      - {targetRefs: *on_gateway, mergeSlashes: true, ambiguousPaths: Allow, upgrades: [tcp]}
      - {targetRefs: *on_gateway, clientCertificate: {caRef: {name: ca}, mode: Optional, forward: true}, http3: {advertisedPort: 443}}
      - {targetRefs: *on_gateway, headers: {underscores: Drop, maxSize: 2Ki, forwarded: Set}, tls: {minVersion: '1.2', maxVersion: '1.3'}}
  - *ca
  - {type: HTTPRoute, name: b.shop, spec: {parentRefs: [{name: edge}], rules: [{matches: [{path: {value: /b}}], backendRefs: [*api]}]}}
- - {type: ClientTrafficPolicy, name: a.shop, spec: {targetRefs: *on_gateway, tls: {certificateLoading: OnDemand}}}
  - {type: Gateway, name: edge.shop, spec: {gatewayClassName: torii, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: http, port: 8080, protocol: HTTP}]}}
  - {type: ListenerSet, name: a.shop, spec: {parentRef: {name: edge}, listeners: [{name: a, port: 8443, protocol: HTTPS, hostname: a.example, tls: {certificateRefs: [{name: pair}]}}]}}
- [{type: CompressionPolicy, name: a.shop, spec: {targetRefs: *targets, encodings: [br], minSize: 2Ki, contentTypes: [text/html]}}]
- - type: CORSPolicy
    name: a.shop
    spec: {targetRefs: *targets, allowOrigins: ['https://a.example'], allowCredentials: true, allowMethods: [GET], allowHeaders: [a], exposeHeaders: [a], maxAge: 1}
- - type: ErrorPagePolicy
    name: a.shop
    spec:
      targetRefs: *targets
      pages: [{statuses: [502], from: Any, contentType: text/plain, body: *body}]
      maintenance: {retryAfter: 1m, exceptSourceIPs: [192.0.2.1]}
  - *texts
- - *texts
  - {type: ErrorPagePolicy, name: a.shop, spec: {targetRefs: *on_gateway, pages: [{statuses: [502], body: {configMapRef: {name: texts, key: a}}}]}}
- - type: GlobalTrafficPolicy
    name: a.shop
    spec:
      targetRefs:
      - oneOf:
        - {group: gateway.networking.k8s.io, kind: Gateway, name: edge}
        - {kind: MeshGateway, name: edge, mesh: default}
        - {kind: Gateway, name: edge, sectionName: https}
        - {kind: MeshGateway, name: edge, tags: {side: a}}
      health: {path: /healthz, hosts: [{hostname: a.example, requires: [/a]}], minHealthyPercent: 50}
- - type: HTTPRouteFilter
    name: a.shop
    spec:
      oneOf:
      - targetRefs:
        - oneOf:
          - {group: gateway.networking.k8s.io, kind: HTTPRoute, name: a, sectionName: a}
          - {kind: MeshGatewayRoute, name: a, mesh: default}
          - {kind: MeshGatewayRoute, name: a, tags: {side: a}}
        directResponse: {statusCode: 410, contentType: text/html, body: *body}
      - {targetRefs: [{kind: HTTPRoute, name: a}], pathRewrite: {pattern: a, substitution: b}}
  - *texts
- - type: RateLimitPolicy
    name: a.shop
    spec: {targetRefs: *targets, requests: 1, interval: 1m, key: [{oneOf: [{header: a}, {claim: [a]}]}], mode: Shadow, onError: Deny}
  - *jwt
- [{type: SessionPersistencePolicy, name: a.shop, spec: {targetRefs: *targets, sessionName: a, absoluteTimeout: 1h, sameSite: Strict}}]
