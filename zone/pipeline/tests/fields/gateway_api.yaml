# The kinds of Gateway API, and the objects that they refer to.
anchors:
- &parents [{group: gateway.networking.k8s.io, kind: Gateway, namespace: infra, name: edge, sectionName: own, port: 8000}]
- &api {group: '', kind: Service, name: api, namespace: shop, port: 80}
- &other {name: api, port: 81}
- &backends [{<<: *api, weight: 3}, *other]
- &edits {set: [{name: a, value: b}], add: [{name: c, value: d}], remove: [e]}
- &path {oneOf: [{type: ReplaceFullPath, replaceFullPath: /b}, {type: ReplacePrefixMatch, replacePrefixMatch: /b}]}
- &filters
  - oneOf:
    - {type: RequestHeaderModifier, requestHeaderModifier: *edits}
    - {type: ResponseHeaderModifier, responseHeaderModifier: *edits}
    - {type: RequestMirror, requestMirror: {backendRef: *api, percent: 50}}
    - {type: RequestMirror, requestMirror: {backendRef: *api, fraction: {numerator: 1, denominator: 3}}}
    - {type: RequestMirror, requestMirror: {backendRef: {<<: *api, weight: 3}}}
    - {type: URLRewrite, urlRewrite: {hostname: b.example, path: *path}}
    - &redirect {type: RequestRedirect, requestRedirect: {scheme: https, hostname: b.example, path: *path, port: 8443, statusCode: 301}}
    - type: CORS
      cors: {allowOrigins: ['https://a.example'], allowCredentials: true, allowMethods: [GET], allowHeaders: [a], exposeHeaders: [a], maxAge: 1}
    - type: ExternalAuth
      externalAuth:
        oneOf:
        - {protocol: HTTP, backendRef: *api, forwardBody: {maxSize: 1}, http: {path: /a, allowedHeaders: [a], allowedResponseHeaders: [a]}}
        - {protocol: GRPC, backendRef: *api, grpc: {allowedHeaders: [a]}}
        - {protocol: HTTP, backendRef: {<<: *api, weight: 3}}
    - {type: ExtensionRef, extensionRef: {group: torii.io, kind: BodyLimitPolicy, name: a}}
    - {type: ExtensionRef, extensionRef: {group: a.example, kind: A, name: a, namespace: a}}
- &headers [{type: RegularExpression, name: a, value: b}]
- &secret {group: '', kind: Secret, name: pair, namespace: infra}
- &ca {group: '', kind: ConfigMap, name: ca, namespace: infra}
- &validation {validation: {caCertificateRefs: [*ca], mode: AllowInsecureFallback}}
- &all {namespaces: {from: All}}
- &selected
  from: Selector
  selector: {matchLabels: {team: a}, matchExpressions: [{key: tier, operator: In, values: [a]}]}
- &listener
  name: own
  hostname: '*.example'
  port: 8443
  protocol: HTTPS
  tls: {mode: Terminate, certificateRefs: [*secret], options: {a.example/a: a}}
  allowedRoutes: {namespaces: *selected, kinds: [{group: gateway.networking.k8s.io, kind: HTTPRoute}]}
- &tls_listener {name: own, port: 8443, protocol: TLS, tls: {mode: Passthrough, certificateRefs: [*secret]}}
- &pair {type: TLSSecret, name: pair.infra, spec: {certificate: $CERTIFICATE, key: $KEY}}
- &bundle {type: CABundle, name: ca.infra, spec: {certificates: $CERTIFICATE}}
- &namespace {type: KubernetesNamespace, name: shop, spec: {labels: {team: a, tier: a}}}
- &route {type: HTTPRoute, name: a.shop, spec: {parentRefs: [{namespace: infra, name: edge, sectionName: own}], rules: [{backendRefs: [*api]}]}}
- &https {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [*listener], tls: {frontend: {default: *validation}}}}
- &listener_set {type: ListenerSet, name: a.shop, spec: {parentRef: {namespace: infra, name: edge}, listeners: [{name: a, port: 8001, protocol: HTTP}]}}
- &limit {type: BodyLimitPolicy, name: a.shop, spec: {maxRequestSize: 1}}
- &backend_tls
  type: BackendTLSPolicy
  name: a.shop
  spec: {targetRefs: [{group: '', kind: Service, name: api}], validation: {wellKnownCACertificates: System, hostname: a.example}}

zone:
- {type: GatewayClass, name: torii, spec: {controllerName: torii.io/gateway-controller}}
- {type: Dataplane, name: edge, networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_infra_gateway, torii.io/gateway: infra/edge}}}}
- {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [{name: own, port: 8000, protocol: HTTP, allowedRoutes: *all}]}}
- type: BackendService
  name: api.shop
  spec:
    ports:
    - {name: http, port: 80, endpoints: [{address: 10.0.0.3, port: 80}]}
    - {name: other, port: 81, endpoints: [{address: 10.0.0.3, port: 81}]}

cases:
- [{type: GatewayClass, name: torii, spec: {controllerName: torii.io/gateway-controller, parametersRef: {group: a.example, kind: A, name: a, namespace: a}}}]
- - type: Gateway
    name: edge.infra
    spec:
      gatewayClassName: torii
      listeners: [*listener]
      allowedListeners: {namespaces: *selected}
      tls:
        backend: {clientCertificateRef: *secret}
        frontend: {oneOf: [{default: *validation}, {default: {}, perPort: [{port: 8443, tls: *validation}]}]}
  - *pair
  - *bundle
  - *namespace
  - *route
  - *listener_set
  - {type: GatewayClass, name: toriix, spec: {controllerName: a.example/a}}
  - *backend_tls
- - type: ListenerSet
    name: a.infra
    spec:
      parentRef:
        oneOf:
        - {group: gateway.networking.k8s.io, kind: Gateway, namespace: infra, name: edge}
        - {name: edge, sectionName: own, port: 8000}
      listeners: [*listener]
  - {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [{name: own, port: 8000, protocol: HTTP}], allowedListeners: *all}}
  - {type: HTTPRoute, name: a.shop, spec: {parentRefs: [{kind: ListenerSet, namespace: infra, name: a, sectionName: own}], rules: [{backendRefs: [*api]}]}}
  - *pair
  - *namespace
- - {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [*tls_listener]}}
  - *pair
- - {type: ListenerSet, name: a.infra, spec: {parentRef: {name: edge}, listeners: [*tls_listener]}}
  - {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [{name: own, port: 8000, protocol: HTTP}], allowedListeners: *all}}
  - *pair
- [*pair, *https, *bundle]
- [*bundle, *https, *pair]
- [*namespace, *https, *pair, *bundle, *route]
- - type: ReferenceGrant
    name: a.shop
    spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}], to: [{group: '', kind: Service, name: api}]}
  - {<<: *route, name: a.infra}
- - type: BackendTLSPolicy
    name: a.shop
    spec:
      targetRefs: [{group: '', kind: Service, name: api, sectionName: http}]
      options: {a.example/a: a}
      validation:
        oneOf:
        - hostname: a.example
          caCertificateRefs: [{oneOf: [{group: '', kind: ConfigMap, name: ca}, *ca]}]
          subjectAltNames: [{type: Hostname, hostname: b.example}, {type: URI, uri: 'spiffe://a/b'}]
        - {hostname: a.example, wellKnownCACertificates: System}
  - {<<: *bundle, name: ca.shop}
  - *route
- - type: BackendService
    name: api.shop
    spec:
      sessionAffinity: ClientIP
      ports:
      - name: http
        port: 80
        protocol: TCP
        appProtocol: kubernetes.io/h2c
        endpoints: [{address: 10.0.0.3, port: 80, mesh: default}, {address: 10.0.0.4, port: 80, isTerminating: true}]
  - {type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
  - *route
- - {type: BackendService, name: api.shop, spec: {externalName: a.example}}
  - {type: GatewayClass, name: torii, labels: {torii.io/allow-external-name: 'true'}, spec: {controllerName: torii.io/gateway-controller}}
  - *route
- - {type: BackendService, name: api.shop, spec: {ports: [{name: http, port: 80}]}}
  - {<<: *backend_tls, spec: {targetRefs: [{group: '', kind: Service, name: api, sectionName: http}], validation: {wellKnownCACertificates: System, hostname: a.example}}}
  - *route

- - type: HTTPRoute
    name: a.shop
    spec:
      parentRefs: *parents
      hostnames: [a.example]
      rules:
      - oneOf:
        - matches: [{path: {type: PathPrefix, value: /a}, method: GET, headers: *headers, queryParams: *headers}]
          filters: *filters
          backendRefs: [{<<: *api, weight: 3, filters: *filters}, *other]
          timeouts: {request: 5s, backendRequest: 1s}
          retry: {codes: [500], attempts: 2, backoff: 1s}
        - {matches: [{path: {type: PathPrefix, value: /a}}], filters: [*redirect]}
        - {matches: [{path: {type: Exact, value: /a}}], backendRefs: [*api]}
        - {backendRefs: [*api], sessionPersistence: {}}
  - *limit
- - type: GRPCRoute
    name: a.shop
    spec:
      parentRefs: *parents
      hostnames: [a.example]
      rules:
      - oneOf:
        - matches: [{method: {type: RegularExpression, service: a.A, method: B}, headers: *headers}]
          filters: *filters
          backendRefs: [{<<: *api, weight: 3, filters: *filters}, *other]
        - {backendRefs: [*api], sessionPersistence: {}}
  - *limit
- - {type: TLSRoute, name: a.shop, spec: {parentRefs: *parents, hostnames: [a.example], rules: [{backendRefs: *backends}]}}
  - {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [{name: own, port: 8000, protocol: TLS, tls: {mode: Passthrough}, allowedRoutes: *all}]}}
- - {type: TCPRoute, name: a.shop, spec: {parentRefs: *parents, rules: [{backendRefs: *backends}]}}
  - {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [{name: own, port: 8000, protocol: TCP, allowedRoutes: *all}]}}
- - {type: UDPRoute, name: a.shop, spec: {parentRefs: *parents, rules: [{backendRefs: *backends}]}}
  - {type: Gateway, name: edge.infra, spec: {gatewayClassName: torii, listeners: [{name: own, port: 8000, protocol: UDP, allowedRoutes: *all}]}}
  - {type: BackendService, name: api.shop, spec: {ports: [{port: 80, protocol: UDP, endpoints: [{address: 10.0.0.3, port: 80}]}]}}
