# Ten SecurityPolicies of Envoy Gateway and ten security middlewares of Traefik from GitHub, as Torii policies.
#
# The sample was chosen by file name, before reading: securitypolicy.yaml or security-policy.yaml in some common directories, and
# traefik/middlewares.yml. It has the first policy or security middleware of the first ten repositories of each list, in byte order.
# Four SecurityPolicies that do not fit Envoy Gateway's schema were passed over, and one file without a security middleware.
# Names, addresses and credentials are the test's, and Hosts stand for Services.
#
# `policies` apply to one route, or with `onGateway` to its Gateway. `responseHeaders` is the route's ResponseHeaderModifier.
# `lacks` says what Torii cannot express, and `differs` what else a user would notice. `check_request` describes `requests`.

- source: 3-Istor/infra-templates
  file: templates/securitypolicy.yaml@026ba2284f
  policies:
    AuthenticationPolicy:
      oidc:
        <<: &login {issuer: "https://localhost:9443", caRef: {name: ca}, clientId: gateway, clientSecretRef: {name: login}}
        backendRef: &provider {group: torii.io, kind: Host, name: 127.0.0.1, port: $PROVIDER_PORT}
        backendProtocol: HTTP
        logoutPath: /logout
  requests:
    - {status: 401}
    - {log_in: true, backend: {authorization: null}, provider: &internal [/.well-known/openid-configuration, /jwks, /token]}
    - {path: /logout, status: 302}
    - {status: 401}

- source: Aviator-Coding/home-ops
  file: kubernetes/apps/network/envoy-gateway/app/securitypolicy.yaml@0ff63ff697
  policies:
    AuthorizationPolicy:
      external:
        <<: &service {backendRef: {group: torii.io, kind: Host, name: 127.0.0.1, port: $HTTP_PORT}, timeout: 10s}
        http:
          path: /outpost/auth
          allowedResponseHeaders: [authorization, x-authentik-username, x-authentik-email, x-authentik-name, x-authentik-uid]
  requests:
    - &to-portal {status: 302, response: {location: "https://id.example.com/"}}
    - path: /orders?page=2
      headers: {cookie: session=valid, x-authentik-username: forged, x-authentik-uid: forged}
      service: {":path": "/outpost/auth/orders?page=2"}
      backend: {authorization: Bearer of-the-portal, x-authentik-username: jo, x-authentik-uid: null, remote-user: null}

# The original also lists x-authentik-*, which Envoy Gateway takes as one literal name.
- source: Chrtol/home-cluster
  file: kubernetes/apps/default/echo/app/securitypolicy.yaml@4578f48a6a
  policies:
    AuthorizationPolicy:
      external:
        <<: *service
        onError: Deny
        http: {path: /outpost/auth/envoy, allowedHeaders: [cookie], allowedResponseHeaders: [set-cookie, authorization]}
  requests:
    - *to-portal
    - {headers: &session {cookie: session=valid}, backend: {authorization: Bearer of-the-portal, set-cookie: seen=1}}
    - {stop_services: true, headers: *session, status: 503}

- source: HaeDalWang/ingress-controller-test
  file: chart/templates/securitypolicy.yaml@1fbc0a054f, with chart/values_envoy.yaml@3d4a917ea1
  lacks: The original lets every origin send credentials. Torii refuses that on purpose.
  policies:
    CORSPolicy: {allowOrigins: ["*"], allowCredentials: true, allowMethods: [GET, POST, OPTIONS], allowHeaders: [x-forwarded-for]}
  rejected: allowCredentials

- source: MarcoColomb0/twenty
  file: kubernetes/apps/network/envoy-gateway/app/securitypolicy.yaml@a35111e3b4
  onGateway: true
  policies:
    AuthorizationPolicy:
      external: {protocol: GRPC, backendRef: {group: torii.io, kind: Host, name: 127.0.0.1, port: $GRPC_PORT}, timeout: 10s, onError: Allow}
  requests:
    - {status: 403}
    - {headers: {x-word: sesame}}
    - {stop_services: true}

- source: bluevulpine/flux-talos
  file: kubernetes/apps/network/envoy-gateway/app/securitypolicy.yaml@99266a351b
  onGateway: true
  policies:
    AuthorizationPolicy:
      external:
        <<: *service
        http:
          path: /outpost/auth/envoy
          allowedResponseHeaders: [authorization, x-authentik-username, x-authentik-groups, x-authentik-email, x-authentik-name, x-authentik-uid]
  requests:
    - *to-portal
    - {headers: {cookie: session=valid, x-authentik-groups: forged}, backend: {x-authentik-username: jo, x-authentik-groups: null}}

- source: brandonrc/nebari-security-posture-pack
  file: chart/templates/securitypolicy.yaml@6f1254f3bb, with passThroughAuthHeader
  differs: The cookie of the ID token cannot be named. The claim rule does not need that.
  policies:
    AuthenticationPolicy:
      anyOf:
        - oidc: {<<: *login, backendRef: *provider, backendProtocol: HTTP, scopes: [email], logoutPath: /logout, refresh: true, forwardAccessToken: true}
        - jwt:
            providers:
              - issuer: $ISSUER
                jwks: {url: "http://id.auth.svc/keys", backendRef: {group: torii.io, kind: Host, name: 127.0.0.1, port: $ISSUER_PORT}}
    AuthorizationPolicy: {allow: [claims: [{claim: [groups], anyOf: [admin]}]]}
  requests:
    - {status: 401}
    - {token: {groups: [staff]}, status: 403}
    - {token: {groups: [staff, admin]}}
    - {log_in: true, backend: {authorization: Bearer *}, provider: *internal}

- source: chirpwireless/reusable-helm-chart
  file: chart/templates/securitypolicy.yaml@48932b1819, with auth.jwt
  policies:
    AuthenticationPolicy:
      jwt: {providers: [{issuer: $ISSUER, jwks: {url: $ISSUER/keys}}], claimToHeaders: [{claim: [sub], header: x-subject}]}
  requests:
    - {status: 401}
    - {token: {iss: "https://other.example.com"}, status: 401}
    - {token: {aud: anything}, headers: {x-subject: forged}, backend: {x-subject: jo, authorization: Bearer *}}

- source: hiemanshu/home-k8s
  file: kubernetes/apps/network/envoy-gateway/app/securitypolicy.yaml@fcbf8a212e
  onGateway: true
  policies:
    AuthorizationPolicy:
      external:
        <<: *service
        http:
          path: /api/authz/ext-authz/
          allowedHeaders: [proxy-authorization]
          allowedResponseHeaders: [Remote-User, Remote-Groups, Remote-Name, Remote-Email]
  requests:
    - *to-portal
    - path: /orders
      headers: {cookie: session=valid, accept: text/html, proxy-authorization: Basic abcd, remote-groups: forged}
      service: {":path": /api/authz/ext-authz//orders, accept: text/html, proxy-authorization: Basic abcd, x-forwarded-proto: https}
      backend: {remote-user: jo, remote-groups: null}

- source: jrmatherly/talos-k8s-cluster
  file: kubernetes/apps/network/envoy-gateway/app/securitypolicy.yaml@10a3aac3e3
  policies:
    AuthenticationPolicy:
      oidc: {<<: *login, scopes: [profile, email], logoutPath: /logout, forwardAccessToken: true}
  requests:
    - {headers: {authorization: Bearer forged}, status: 401}
    - {log_in: true, backend: {authorization: Bearer *}}

- source: AndresCagua/FerrePlus
  file: traefik/middlewares.yml@3a5ea34ea6
  responseHeaders:
    set:
      - &no-frames {name: x-frame-options, value: DENY}
      - &no-sniffing {name: x-content-type-options, value: nosniff}
      - &referrer {name: referrer-policy, value: strict-origin-when-cross-origin}
      - &permissions {name: permissions-policy, value: "camera=(), geolocation=(), microphone=()"}
    remove: [server, x-powered-by]
  requests:
    - response: {x-frame-options: DENY, x-content-type-options: nosniff, referrer-policy: strict-*, permissions-policy: camera=*, server: null}

- source: Aserturik/traefik-monitoreo
  file: traefik/middlewares.yml@47a2181bcd
  <<: &passwords
    differs: The backend does not get the password.
    policies:
      AuthenticationPolicy: {basic: {secretRef: {name: staff}}}
    requests:
      - {status: 401, response: {www-authenticate: Basic *}}
      - {password: wrong, status: 401}
      - {password: correct, backend: {authorization: null}}

- source: BUGAEFF/aismix-installer
  file: traefik/middlewares.yml@060fd9f941
  responseHeaders:
    set: [*no-frames, *no-sniffing, *referrer, *permissions, {name: x-xss-protection, value: 1; mode=block}]
  requests:
    - response: {x-frame-options: DENY, x-xss-protection: 1; mode=block, server: BaseHTTP*}

- source: Epitech/ops-E-Token-API
  file: traefik/middlewares.yml@6d743827f7
  responseHeaders:
    set: [{name: strict-transport-security, value: max-age=31536000; includeSubDomains}]
  requests:
    - response: {strict-transport-security: max-age=31536000; includeSubDomains}

- source: Eventian/Calentian_Backend
  file: traefik/middlewares.yml@c8cf9c24d4
  <<: *passwords
  differs: &md5 The MD5 hash must be replaced with one of bcrypt. The backend does not get the password.

- source: Hng-Stage4/hngx13-stage-4-backend
  file: traefik/middlewares.yml@04ad7bfb10
  policies:
    AuthorizationPolicy: {sourceIPs: {allow: [127.0.0.1/32, 127.168.0.0/16, 127.10.0.0/16]}}
  requests:
    - {source: 127.0.0.1}
    - {source: 127.168.3.4}
    - {source: 127.0.0.2, headers: {x-forwarded-for: 127.0.0.1}, status: 403}

- source: Nej-ma/breezy-backend
  file: traefik/middlewares.yml@20e779c0d8
  differs: The wildcards in the origins take effect. Traefik compares them literally.
  policies:
    CORSPolicy:
      allowOrigins: ["http://localhost:3000", "https://*.example.net", "https://*.example.org"]
      allowCredentials: true
      allowMethods: [GET, POST, PUT, PATCH, DELETE, OPTIONS]
      allowHeaders: [authorization, content-type, x-requested-with]
  responseHeaders: {set: [*no-frames, *no-sniffing]}
  requests:
    - method: OPTIONS
      headers: {origin: "http://localhost:3000", access-control-request-method: PATCH}
      response: {access-control-allow-origin: "http://localhost:3000", access-control-allow-methods: "*PATCH*", access-control-allow-credentials: "true"}
    - {headers: {origin: "https://a.example.org"}, response: {access-control-allow-origin: "https://a.example.org", x-frame-options: DENY}}
    - {headers: {origin: "http://localhost:3001"}, response: {access-control-allow-origin: null}}

- source: ValRom28/TP-Virtu
  file: traefik/middlewares.yml@669c5ed6c5
  <<: *passwords
  differs: *md5

- source: YesidMG/Taller3Distribuidos
  file: traefik/middlewares.yml@d218cd8305
  <<: *passwords

- source: atilili-homelab/docker
  file: traefik/middlewares.yml@0937390b50
  policies:
    AuthorizationPolicy: {sourceIPs: {allow: [127.10.0.0/16, 127.16.0.0/12, 127.168.0.0/16]}}
  requests:
    - {source: 127.31.255.254}
    - {source: 127.32.0.1, status: 403}
