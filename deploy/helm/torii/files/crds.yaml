---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: acmecertificates.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: ACMECertificate
    listKind: ACMECertificateList
    plural: acmecertificates
    singular: acmecertificate
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.secretName
      name: Secret
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="torii.io/Issued")].status
      name: Issued
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Orders and renews a certificate with ACME. Without `dns01`, the gateways whose
          listeners use the Secret answer the HTTP-01 challenge on their HTTP listeners,
          which must be reachable on port 80.
        properties:
          spec:
            description: >-
              Orders and renews a certificate with ACME. Without `dns01`, the gateways whose
              listeners use the Secret answer the HTTP-01 challenge on their HTTP listeners,
              which must be reachable on port 80.
            properties:
              acceptTerms:
                description: Must be true, to accept the CA's terms of service. Required.
                type: boolean
              caRef:
                description: >-
                  A ConfigMap with the key `ca.crt` that verifies the CA's server. Defaults to
                  the system's CAs.
                properties:
                  name:
                    description: Its name. Required.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              contact:
                description: >-
                  The email address of the account at the CA, which the certificates of a
                  namespace share.
                type: string
              directory:
                description: >-
                  The URL of the CA's directory, `letsencrypt` (the default) or
                  `letsencrypt-staging`.
                type: string
              dns01:
                description: >-
                  Proves the names with DNS records, for wildcards and for hosts that the CA
                  cannot reach.
                properties:
                  propagationTimeout:
                    description: >-
                      How long to wait for all name servers of the zone to have a record, up to 10m.
                      The CA is then asked anyway. Defaults to 1m.
                    type: string
                  resolver:
                    description: >-
                      The resolver that finds CNAMEs and name servers, as `HOST` or `HOST:PORT`.
                      Defaults to the control plane's.
                    type: string
                  rfc2136:
                    description: Sends dynamic updates to a DNS server.
                    properties:
                      algorithm:
                        description: The algorithm of the key. Defaults to `hmac-sha256`.
                        enum:
                        - hmac-sha256
                        - hmac-sha384
                        - hmac-sha512
                        type: string
                      keyName:
                        description: The name of the TSIG key. Required.
                        type: string
                      secretRef:
                        description: >-
                          The Secret with the key, in base64 as the server's configuration has it.
                          Required.
                        properties:
                          key:
                            description: Key of the entry. May be omitted if there is only one.
                            type: string
                          name:
                            description: Name of the Secret or ConfigMap. Required.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      server:
                        description: The zone's primary server, as `HOST` or `HOST:PORT`. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  webhook:
                    description: Asks a service of yours to change the records. Not for tenants.
                    properties:
                      caRef:
                        description: >-
                          A ConfigMap with the key `ca.crt` that verifies the service. Defaults to the
                          system's CAs.
                        properties:
                          name:
                            description: Its name. Required.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      secretRef:
                        description: The Secret with the value of the Authorization header. Required.
                        properties:
                          key:
                            description: Key of the entry. May be omitted if there is only one.
                            type: string
                          name:
                            description: Name of the Secret or ConfigMap. Required.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      url:
                        description: An https:// URL, or an http:// URL on loopback. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              dnsNames:
                description: >-
                  The hostnames. A wildcard needs `dns01`. May be empty only with
                  `routeHostnames`.
                items:
                  type: string
                type: array
              externalAccount:
                description: The account at the CA, if it requires one.
                properties:
                  keyId:
                    description: The key identifier from the CA. Required.
                    type: string
                  secretRef:
                    description: The Secret with the MAC key, in base64url as the CA shows it. Required.
                    properties:
                      key:
                        description: Key of the entry. May be omitted if there is only one.
                        type: string
                      name:
                        description: Name of the Secret or ConfigMap. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              forRoutes:
                description: >-
                  Torii sets this on the certificates that it creates for `routeHostnames`. Each
                  writes a Secret of its own, which the listeners that refer to `secretName` serve.
                  Defaults to false.
                type: boolean
              maxHostnamesPerNamespace:
                description: >-
                  How many certificates `routeHostnames` orders for the routes of each other
                  namespace. Defaults to 100.
                type: integer
              mesh:
                description: Writes a Kuma Secret in this mesh instead, for a MeshGateway.
                type: string
              profile:
                description: A profile that the CA offers, such as `shortlived`.
                type: string
              routeHostnames:
                description: "Orders one more certificate for each hostname of a route that matches an entry: a name, `*.DOMAIN` or `*`. The route must be on an HTTPS listener in this namespace that refers to `secretName`."
                items:
                  type: string
                type: array
              secretName:
                description: >-
                  The TLS Secret to write, in the same namespace. A Secret that Torii did not
                  create is never changed. Required.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: authenticationpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: AuthenticationPolicy
    listKind: AuthenticationPolicyList
    plural: authenticationpolicies
    singular: authenticationpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Requires credentials. Set exactly one of `jwt`, `oidc`, `apiKey`, `basic`,
          `anyOf` and `none`.
        properties:
          spec:
            description: >-
              Requires credentials. Set exactly one of `jwt`, `oidc`, `apiKey`, `basic`,
              `anyOf` and `none`.
            properties:
              anyOf:
                description: >-
                  Alternative methods, each at most once. A client in `sourceIPs` needs no
                  credentials. For others, the first method whose token, key or password the request has
                  decides, and otherwise the login.
                items:
                  description: One way to be admitted. Set exactly one field.
                  properties:
                    apiKey:
                      description: Accepts an API key.
                      properties:
                        clientHeader:
                          description: The header in which backends receive the client's name. Defaults to `x-client`.
                          type: string
                        from:
                          description: >-
                            Where a request has its key. Defaults to the header `x-api-key`. Backends do
                            not receive it.
                          items:
                            description: The place of a token or API key in a request. Set exactly one field.
                            properties:
                              cookie:
                                description: Name of a cookie.
                                type: string
                              header:
                                description: Name of a header. Its value may start with `Bearer`.
                                type: string
                              query:
                                description: >-
                                  Name of a query parameter. The gateway removes it before it logs or forwards
                                  the request.
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        secretRef:
                          description: "A Secret with one entry per client: its name and its key. Required."
                          properties:
                            name:
                              description: Its name. Required.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    basic:
                      description: Accepts a user name and password.
                      properties:
                        realm:
                          description: >-
                            The name that browsers show when they ask for the password. Defaults to
                            `Restricted`.
                          type: string
                        secretRef:
                          description: The Secret with a file that `htpasswd -B` wrote. Required.
                          properties:
                            key:
                              description: Key of the entry. May be omitted if there is only one.
                              type: string
                            name:
                              description: Name of the Secret or ConfigMap. Required.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        userHeader:
                          description: The header in which backends receive the user's name. Defaults to `x-user`.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    jwt:
                      description: Accepts a JSON Web Token.
                      properties:
                        claimToHeaders:
                          description: Claims that backends receive as headers.
                          items:
                            description: A claim that backends receive as a header.
                            properties:
                              claim:
                                description: >-
                                  The name or path of the claim, such as `sub` or `[realm_access, roles]`.
                                  Required.
                                x-kubernetes-preserve-unknown-fields: true
                              header:
                                description: Name of the header. A client cannot set it. Required.
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        from:
                          description: "Where a request has its token. The first that is present counts. Defaults to `Authorization: Bearer`."
                          items:
                            description: The place of a token or API key in a request. Set exactly one field.
                            properties:
                              cookie:
                                description: Name of a cookie.
                                type: string
                              header:
                                description: Name of a header. Its value may start with `Bearer`.
                                type: string
                              query:
                                description: >-
                                  Name of a query parameter. The gateway removes it before it logs or forwards
                                  the request.
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        providers:
                          description: A token must be valid for one of these, and have an expiry. Required.
                          items:
                            description: An issuer of tokens.
                            properties:
                              audiences:
                                description: >-
                                  The claim `aud` must have one of these. Without them, every audience is
                                  accepted.
                                items:
                                  type: string
                                type: array
                              caRef:
                                description: >-
                                  A ConfigMap with the key `ca.crt` that verifies the issuer's server. Defaults
                                  to the system's CAs.
                                properties:
                                  name:
                                    description: Its name. Required.
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              issuer:
                                description: The claim `iss`, which must match exactly, including a trailing slash. Required.
                                type: string
                              jwks:
                                description: >-
                                  Where the keys are. By default, OpenID Connect discovery finds them from the
                                  issuer's URL.
                                properties:
                                  backendRef:
                                    description: >-
                                      The Service or Host that gets the request for `url`, as in the `backendRefs` of
                                      an HTTPRoute.
                                    properties:
                                      group:
                                        description: Empty for a Service, `kuma.io` or `torii.io`.
                                        type: string
                                      kind:
                                        description: "`Service` (the default), `Host` in the group `torii.io`, or `MeshService` or `ExternalService` in the group `kuma.io`."
                                        type: string
                                      name:
                                        description: >-
                                          Name of the Service, the DNS name or IP address of a Host, or the
                                          `kuma.io/service` tag of a mesh service. A Host can also be `unix:PATH`, and start with
                                          `h2c://` for HTTP/2. Required.
                                        type: string
                                      namespace:
                                        description: Defaults to the namespace of the route. Another one needs a ReferenceGrant.
                                        type: string
                                      port:
                                        description: The port of a Service or Host.
                                        type: integer
                                      weight:
                                        description: Relative to the other backends of the rule. Defaults to 1. A mirror has none.
                                        type: integer
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  secretRef:
                                    description: An entry of a Secret. It may also hold symmetric keys.
                                    properties:
                                      key:
                                        description: Key of the entry. May be omitted if there is only one.
                                        type: string
                                      name:
                                        description: Name of the Secret or ConfigMap. Required.
                                        type: string
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  url:
                                    description: >-
                                      An `https://` URL, which each zone fetches every 30 s. With `backendRef`, it
                                      may be `http://`.
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        removeToken:
                          description: Whether to remove the token before the request is forwarded. Defaults to false.
                          type: boolean
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    oidc:
                      description: Accepts a login at an OpenID Connect provider.
                      properties:
                        authorizationParameters:
                          additionalProperties:
                            type: string
                          description: "Additional parameters of the authorization request, such as `prompt: consent`. At most 16."
                          type: object
                        backendProtocol:
                          description: "What `backendRef` speaks: `HTTPS` (the default) or `HTTP`."
                          enum:
                          - HTTP
                          - HTTPS
                          type: string
                        backendRef:
                          description: >-
                            The Service or Host that gets the requests for discovery, keys and tokens in
                            place of the issuer's host, as in the `backendRefs` of an HTTPRoute. Browsers still
                            use the provider's public URLs.
                          properties:
                            group:
                              description: Empty for a Service, `kuma.io` or `torii.io`.
                              type: string
                            kind:
                              description: "`Service` (the default), `Host` in the group `torii.io`, or `MeshService` or `ExternalService` in the group `kuma.io`."
                              type: string
                            name:
                              description: >-
                                Name of the Service, the DNS name or IP address of a Host, or the
                                `kuma.io/service` tag of a mesh service. A Host can also be `unix:PATH`, and start with
                                `h2c://` for HTTP/2. Required.
                              type: string
                            namespace:
                              description: Defaults to the namespace of the route. Another one needs a ReferenceGrant.
                              type: string
                            port:
                              description: The port of a Service or Host.
                              type: integer
                            weight:
                              description: Relative to the other backends of the rule. Defaults to 1. A mirror has none.
                              type: integer
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        caRef:
                          description: >-
                            A ConfigMap with the key `ca.crt` that verifies the provider. Defaults to the
                            system's CAs.
                          properties:
                            name:
                              description: Its name. Required.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        callbackPath:
                          description: >-
                            The path to which the provider sends the browser back. Defaults to
                            `/oauth2/callback`.
                          type: string
                        claimToHeaders:
                          description: Claims of the ID token that backends receive as headers.
                          items:
                            description: A claim that backends receive as a header.
                            properties:
                              claim:
                                description: >-
                                  The name or path of the claim, such as `sub` or `[realm_access, roles]`.
                                  Required.
                                x-kubernetes-preserve-unknown-fields: true
                              header:
                                description: Name of the header. A client cannot set it. Required.
                                type: string
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        clientId:
                          description: The client ID that the provider has for the gateway. Required.
                          type: string
                        clientSecretRef:
                          description: The Secret with the client secret. Required.
                          properties:
                            key:
                              description: Key of the entry. May be omitted if there is only one.
                              type: string
                            name:
                              description: Name of the Secret or ConfigMap. Required.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        forwardAccessToken:
                          description: "Whether backends receive the access token as `Authorization: Bearer`. Defaults to false."
                          type: boolean
                        forwardIDToken:
                          description: >-
                            Whether backends and authorization services receive the ID token in
                            `x-id-token`. Defaults to false.
                          type: boolean
                        issuer:
                          description: >-
                            The URL of the provider, from which its endpoints and keys are discovered.
                            Required.
                          type: string
                        logoutPath:
                          description: The path that ends the session. Defaults to `/oauth2/logout`.
                          type: string
                        postLogoutRedirectURL:
                          description: >-
                            Where the provider sends the browser after a logout. It must be registered
                            there. By default, the provider shows its own page.
                          type: string
                        refresh:
                          description: >-
                            Whether to renew expired tokens with the refresh token. Defaults to true. Turn
                            it off if the provider's refresh tokens can be used only once.
                          type: boolean
                        scopes:
                          description: Scopes to request besides `openid`.
                          items:
                            type: string
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    sourceIPs:
                      description: >-
                        Accepts the clients with these addresses or ranges. They have no identity and
                        no claims.
                      items:
                        type: string
                      type: array
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              apiKey:
                description: Requires an API key.
                properties:
                  clientHeader:
                    description: The header in which backends receive the client's name. Defaults to `x-client`.
                    type: string
                  from:
                    description: >-
                      Where a request has its key. Defaults to the header `x-api-key`. Backends do
                      not receive it.
                    items:
                      description: The place of a token or API key in a request. Set exactly one field.
                      properties:
                        cookie:
                          description: Name of a cookie.
                          type: string
                        header:
                          description: Name of a header. Its value may start with `Bearer`.
                          type: string
                        query:
                          description: >-
                            Name of a query parameter. The gateway removes it before it logs or forwards
                            the request.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  secretRef:
                    description: "A Secret with one entry per client: its name and its key. Required."
                    properties:
                      name:
                        description: Its name. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              basic:
                description: Requires a user name and password.
                properties:
                  realm:
                    description: >-
                      The name that browsers show when they ask for the password. Defaults to
                      `Restricted`.
                    type: string
                  secretRef:
                    description: The Secret with a file that `htpasswd -B` wrote. Required.
                    properties:
                      key:
                        description: Key of the entry. May be omitted if there is only one.
                        type: string
                      name:
                        description: Name of the Secret or ConfigMap. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  userHeader:
                    description: The header in which backends receive the user's name. Defaults to `x-user`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              exemptRoutes:
                description: >-
                  The routes of the targeted gateways and listeners that the policy does not
                  apply to, and those that may serve the requests of a targeted route without it. At
                  most 64.
                items:
                  description: A route that a policy leaves out.
                  properties:
                    kind:
                      description: "`HTTPRoute`, `GRPCRoute`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    name:
                      description: Name of the route. For Kuma's kinds, as `torii get` shows it. Required.
                      type: string
                    namespace:
                      description: By default that of the policy. Only for the kinds of Gateway API.
                      type: string
                    sectionName:
                      description: Exempts only the rule with this name. Only for the kinds of Gateway API.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              intendedBypasses:
                description: >-
                  The hostnames and ports on which routes may reach the same backends and paths
                  without the policy. Status has a warning for any other. It changes no request. At
                  most 64.
                items:
                  description: >-
                    Where routes may reach a protected backend and path without the policy. Set at
                    least one field.
                  properties:
                    hostname:
                      description: >-
                        A hostname, a wildcard such as `*.example.com`, or `*` for the routes without
                        hostnames. Defaults to all hostnames.
                      type: string
                    port:
                      description: The port of a listener. Defaults to all ports.
                      type: integer
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              jwt:
                description: "Requires a JSON Web Token, by default in the header `Authorization: Bearer`."
                properties:
                  claimToHeaders:
                    description: Claims that backends receive as headers.
                    items:
                      description: A claim that backends receive as a header.
                      properties:
                        claim:
                          description: >-
                            The name or path of the claim, such as `sub` or `[realm_access, roles]`.
                            Required.
                          x-kubernetes-preserve-unknown-fields: true
                        header:
                          description: Name of the header. A client cannot set it. Required.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  from:
                    description: "Where a request has its token. The first that is present counts. Defaults to `Authorization: Bearer`."
                    items:
                      description: The place of a token or API key in a request. Set exactly one field.
                      properties:
                        cookie:
                          description: Name of a cookie.
                          type: string
                        header:
                          description: Name of a header. Its value may start with `Bearer`.
                          type: string
                        query:
                          description: >-
                            Name of a query parameter. The gateway removes it before it logs or forwards
                            the request.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  providers:
                    description: A token must be valid for one of these, and have an expiry. Required.
                    items:
                      description: An issuer of tokens.
                      properties:
                        audiences:
                          description: >-
                            The claim `aud` must have one of these. Without them, every audience is
                            accepted.
                          items:
                            type: string
                          type: array
                        caRef:
                          description: >-
                            A ConfigMap with the key `ca.crt` that verifies the issuer's server. Defaults
                            to the system's CAs.
                          properties:
                            name:
                              description: Its name. Required.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        issuer:
                          description: The claim `iss`, which must match exactly, including a trailing slash. Required.
                          type: string
                        jwks:
                          description: >-
                            Where the keys are. By default, OpenID Connect discovery finds them from the
                            issuer's URL.
                          properties:
                            backendRef:
                              description: >-
                                The Service or Host that gets the request for `url`, as in the `backendRefs` of
                                an HTTPRoute.
                              properties:
                                group:
                                  description: Empty for a Service, `kuma.io` or `torii.io`.
                                  type: string
                                kind:
                                  description: "`Service` (the default), `Host` in the group `torii.io`, or `MeshService` or `ExternalService` in the group `kuma.io`."
                                  type: string
                                name:
                                  description: >-
                                    Name of the Service, the DNS name or IP address of a Host, or the
                                    `kuma.io/service` tag of a mesh service. A Host can also be `unix:PATH`, and start with
                                    `h2c://` for HTTP/2. Required.
                                  type: string
                                namespace:
                                  description: Defaults to the namespace of the route. Another one needs a ReferenceGrant.
                                  type: string
                                port:
                                  description: The port of a Service or Host.
                                  type: integer
                                weight:
                                  description: Relative to the other backends of the rule. Defaults to 1. A mirror has none.
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            secretRef:
                              description: An entry of a Secret. It may also hold symmetric keys.
                              properties:
                                key:
                                  description: Key of the entry. May be omitted if there is only one.
                                  type: string
                                name:
                                  description: Name of the Secret or ConfigMap. Required.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            url:
                              description: >-
                                An `https://` URL, which each zone fetches every 30 s. With `backendRef`, it
                                may be `http://`.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  removeToken:
                    description: Whether to remove the token before the request is forwarded. Defaults to false.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              none:
                description: "Requires nothing, in place of a broader policy. Write `none: {}`."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              oidc:
                description: Sends browsers to an OpenID Connect provider to log in.
                properties:
                  authorizationParameters:
                    additionalProperties:
                      type: string
                    description: "Additional parameters of the authorization request, such as `prompt: consent`. At most 16."
                    type: object
                  backendProtocol:
                    description: "What `backendRef` speaks: `HTTPS` (the default) or `HTTP`."
                    enum:
                    - HTTP
                    - HTTPS
                    type: string
                  backendRef:
                    description: >-
                      The Service or Host that gets the requests for discovery, keys and tokens in
                      place of the issuer's host, as in the `backendRefs` of an HTTPRoute. Browsers still
                      use the provider's public URLs.
                    properties:
                      group:
                        description: Empty for a Service, `kuma.io` or `torii.io`.
                        type: string
                      kind:
                        description: "`Service` (the default), `Host` in the group `torii.io`, or `MeshService` or `ExternalService` in the group `kuma.io`."
                        type: string
                      name:
                        description: >-
                          Name of the Service, the DNS name or IP address of a Host, or the
                          `kuma.io/service` tag of a mesh service. A Host can also be `unix:PATH`, and start with
                          `h2c://` for HTTP/2. Required.
                        type: string
                      namespace:
                        description: Defaults to the namespace of the route. Another one needs a ReferenceGrant.
                        type: string
                      port:
                        description: The port of a Service or Host.
                        type: integer
                      weight:
                        description: Relative to the other backends of the rule. Defaults to 1. A mirror has none.
                        type: integer
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  caRef:
                    description: >-
                      A ConfigMap with the key `ca.crt` that verifies the provider. Defaults to the
                      system's CAs.
                    properties:
                      name:
                        description: Its name. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  callbackPath:
                    description: >-
                      The path to which the provider sends the browser back. Defaults to
                      `/oauth2/callback`.
                    type: string
                  claimToHeaders:
                    description: Claims of the ID token that backends receive as headers.
                    items:
                      description: A claim that backends receive as a header.
                      properties:
                        claim:
                          description: >-
                            The name or path of the claim, such as `sub` or `[realm_access, roles]`.
                            Required.
                          x-kubernetes-preserve-unknown-fields: true
                        header:
                          description: Name of the header. A client cannot set it. Required.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  clientId:
                    description: The client ID that the provider has for the gateway. Required.
                    type: string
                  clientSecretRef:
                    description: The Secret with the client secret. Required.
                    properties:
                      key:
                        description: Key of the entry. May be omitted if there is only one.
                        type: string
                      name:
                        description: Name of the Secret or ConfigMap. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  forwardAccessToken:
                    description: "Whether backends receive the access token as `Authorization: Bearer`. Defaults to false."
                    type: boolean
                  forwardIDToken:
                    description: >-
                      Whether backends and authorization services receive the ID token in
                      `x-id-token`. Defaults to false.
                    type: boolean
                  issuer:
                    description: >-
                      The URL of the provider, from which its endpoints and keys are discovered.
                      Required.
                    type: string
                  logoutPath:
                    description: The path that ends the session. Defaults to `/oauth2/logout`.
                    type: string
                  postLogoutRedirectURL:
                    description: >-
                      Where the provider sends the browser after a logout. It must be registered
                      there. By default, the provider shows its own page.
                    type: string
                  refresh:
                    description: >-
                      Whether to renew expired tokens with the refresh token. Defaults to true. Turn
                      it off if the provider's refresh tokens can be used only once.
                    type: boolean
                  scopes:
                    description: Scopes to request besides `openid`.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              overridable:
                description: >-
                  Whether the policy of a ListenerSet or route may replace this one. Defaults to
                  false.
                type: boolean
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: authorizationpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: AuthorizationPolicy
    listKind: AuthorizationPolicyList
    plural: authorizationpolicies
    singular: authorizationpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Restricts who may send requests. Every field that is set must pass, and so must
          every other AuthorizationPolicy of the request's gateway, listener, route and
          rule.
        properties:
          spec:
            description: >-
              Restricts who may send requests. Every field that is set must pass, and so must
              every other AuthorizationPolicy of the request's gateway, listener, route and
              rule.
            properties:
              allow:
                description: The client must meet one of these entries.
                items:
                  description: Conditions on a client, all of which must hold.
                  properties:
                    claims:
                      description: Claims of the verified token. They need `jwt` or `oidc` authentication.
                      items:
                        description: A condition on one claim.
                        properties:
                          anyOf:
                            description: >-
                              The claim must be one of these strings, or a list that has one. `scope` counts
                              as a list. `"true"` and `"false"` also match booleans, and `"42"` a number below
                              2^53. Required.
                            items:
                              type: string
                            type: array
                          claim:
                            description: >-
                              The name or path of the claim, such as `groups` or `[realm_access, roles]`.
                              Required.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      type: array
                    clientCertificate:
                      description: Names in the client's verified certificate.
                      properties:
                        dnsNames:
                          description: DNS names.
                          items:
                            type: string
                          type: array
                        uris:
                          description: URIs, such as SPIFFE IDs.
                          items:
                            type: string
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              exemptRoutes:
                description: >-
                  The routes of the targeted gateways and listeners that the policy does not
                  apply to, and those that may serve the requests of a targeted route without it. At
                  most 64.
                items:
                  description: A route that a policy leaves out.
                  properties:
                    kind:
                      description: "`HTTPRoute`, `GRPCRoute`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    name:
                      description: Name of the route. For Kuma's kinds, as `torii get` shows it. Required.
                      type: string
                    namespace:
                      description: By default that of the policy. Only for the kinds of Gateway API.
                      type: string
                    sectionName:
                      description: Exempts only the rule with this name. Only for the kinds of Gateway API.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              external:
                description: A service that must allow each request.
                properties:
                  backendRef:
                    description: >-
                      A Service, or a service of the mesh, as in the `backendRefs` of an HTTPRoute.
                      Required.
                    properties:
                      group:
                        description: Empty for a Service, `kuma.io` or `torii.io`.
                        type: string
                      kind:
                        description: "`Service` (the default), `Host` in the group `torii.io`, or `MeshService` or `ExternalService` in the group `kuma.io`."
                        type: string
                      name:
                        description: >-
                          Name of the Service, the DNS name or IP address of a Host, or the
                          `kuma.io/service` tag of a mesh service. A Host can also be `unix:PATH`, and start with
                          `h2c://` for HTTP/2. Required.
                        type: string
                      namespace:
                        description: Defaults to the namespace of the route. Another one needs a ReferenceGrant.
                        type: string
                      port:
                        description: The port of a Service or Host.
                        type: integer
                      weight:
                        description: Relative to the other backends of the rule. Defaults to 1. A mirror has none.
                        type: integer
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  forwardBody:
                    description: Sends the request's body too.
                    properties:
                      maxSize:
                        description: >-
                          Maximum size in bytes. A larger request gets 413, as does any over 1 MiB. 0
                          sends no body.
                        type: integer
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  grpc:
                    description: Settings of the protocol `GRPC`.
                    properties:
                      allowedHeaders:
                        description: The request headers that the service gets. By default all.
                        items:
                          type: string
                        type: array
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  http:
                    description: Settings of the protocol `HTTP`.
                    properties:
                      allowedHeaders:
                        description: Request headers that the service gets besides the default ones.
                        items:
                          type: string
                        type: array
                      allowedResponseHeaders:
                        description: >-
                          Headers of the service's response that the backend receives. A client cannot
                          set them.
                        items:
                          type: string
                        type: array
                      fixedPath:
                        description: A path that replaces that of the request. Login proxies need this.
                        type: string
                      originalURIHeader:
                        description: A header in which the service gets the original path and query.
                        type: string
                      path:
                        description: A prefix that is put before the path of the request.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  onError:
                    description: "`Deny` (the default) or `Allow`."
                    enum:
                    - Deny
                    - Allow
                    type: string
                  protocol:
                    description: "`HTTP` (the default) or `GRPC`."
                    enum:
                    - HTTP
                    - GRPC
                    type: string
                  timeout:
                    description: How long the service may take. Defaults to 1s.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              intendedBypasses:
                description: >-
                  The hostnames and ports on which routes may reach the same backends and paths
                  without the policy. Status has a warning for any other. It changes no request. At
                  most 64.
                items:
                  description: >-
                    Where routes may reach a protected backend and path without the policy. Set at
                    least one field.
                  properties:
                    hostname:
                      description: >-
                        A hostname, a wildcard such as `*.example.com`, or `*` for the routes without
                        hostnames. Defaults to all hostnames.
                      type: string
                    port:
                      description: The port of a listener. Defaults to all ports.
                      type: integer
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              sourceIPs:
                description: >-
                  Restricts the client's address. The only field that also applies to TCP and TLS
                  routes.
                properties:
                  allow:
                    description: The client must be in one of these. By default, all are allowed.
                    items:
                      type: string
                    type: array
                  deny:
                    description: The client must be in none of these.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: backendtrafficpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: BackendTrafficPolicy
    listKind: BackendTrafficPolicyList
    plural: backendtrafficpolicies
    singular: backendtrafficpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Sets how a Gateway connects to backends, checks them and chooses among their
          endpoints.
        properties:
          spec:
            description: >-
              Sets how a Gateway connects to backends, checks them and chooses among their
              endpoints.
            properties:
              faultInjection:
                description: >-
                  Delays or fails requests on purpose, to test their clients. Only for routes and
                  rules.
                properties:
                  delay:
                    description: Holds a request back for this time, from 1ms to 5m.
                    type: string
                  percent:
                    description: >-
                      The share of requests for each fault, from 0 to 100 (the default). Write a
                      fraction as a string.
                    x-kubernetes-int-or-string: true
                  status:
                    description: Answers with this status, from 400 to 599, in place of the backend.
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              healthCheck:
                description: "Sends no requests to the endpoints that fail this check, while others pass it. With `healthCheck: {}`, an endpoint only has to accept connections."
                properties:
                  grpcService:
                    description: >-
                      Asks gRPC's health service about this service, or about the server if it is
                      empty. Needs HTTP/2.
                    type: string
                  healthyThreshold:
                    description: Passed checks that make it healthy again, from 1 (the default) to 100.
                    type: integer
                  hostname:
                    description: >-
                      The `Host` of the check. Defaults to the backend's TLS or DNS name, or else to
                      `localhost`.
                    type: string
                  interval:
                    description: Time between checks, from 500ms to 1h. Defaults to 2s.
                    type: string
                  path:
                    description: Requests this path with `GET`.
                    type: string
                  statuses:
                    description: The statuses with which `path` passes. Defaults to 200 and 204.
                    items:
                      type: integer
                    type: array
                  timeout:
                    description: >-
                      From 10ms to 5s. Defaults to 1500ms. A change to a backend waits for its first
                      check.
                    type: string
                  unhealthyThreshold:
                    description: >-
                      Checks without a response that make an endpoint unhealthy, from 1 to 100.
                      Defaults to 2. One response with another status is enough.
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              limits:
                description: What one proxy may send to one backend at a time.
                properties:
                  maxConnections:
                    description: Open connections. Further requests wait.
                    type: integer
                  maxPendingRequests:
                    description: Requests that wait for a connection. Further ones get 503.
                    type: integer
                  maxRequests:
                    description: Requests that the backend is working on. Further ones get 503.
                    type: integer
                  maxRequestsPerSecond:
                    description: >-
                      Requests in a second, for each hostname and match of a rule. Further ones get
                      429. Only for routes and rules. A RateLimitPolicy counts for each client, and
                      across proxies.
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              loadBalancer:
                description: "`LeastRequest` (the default for HTTP) or `RoundRobin`."
                enum:
                - LeastRequest
                - RoundRobin
                type: string
              outlierDetection:
                description: >-
                  Also avoids the endpoints that answer with server errors. Any client that can
                  provoke those can then get healthy endpoints ejected, so prefer `healthCheck`.
                properties:
                  consecutiveErrors:
                    description: >-
                      The number of 5xx responses or failed connections in a row, from 1 to 1,000.
                      Defaults to 5.
                    type: integer
                  ejectionTime:
                    description: >-
                      The time of the first ejection, from 1s to 5m. Defaults to 5s. Further ones are
                      longer, up to 30s or this time.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRefs:
                description: >-
                  Whole Gateways, or routes or rules for their Services and Hosts. May be empty
                  if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              timeouts:
                description: The timeouts of connections to backends.
                properties:
                  connect:
                    description: >-
                      Time to open a connection, with its TLS handshake. From 10ms to 5m. Defaults to
                      2s.
                    type: string
                  connectionIdle:
                    description: >-
                      Time for which a connection is kept without a request, or on a TCPRoute or
                      TLSRoute without data. From 10ms to 24h. Defaults to 1s for HTTP/1.1, and otherwise
                      to 1h.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: bodylimitpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: BodyLimitPolicy
    listKind: BodyLimitPolicyList
    plural: bodylimitpolicies
    singular: bodylimitpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Limits the size of request bodies, without buffering them. WebSockets and
          GRPCRoutes are exempt.
        properties:
          spec:
            description: >-
              Limits the size of request bodies, without buffering them. WebSockets and
              GRPCRoutes are exempt.
            properties:
              exemptRoutes:
                description: >-
                  The routes of the targeted gateways and listeners that the policy does not
                  apply to. At most 64.
                items:
                  description: A route that a policy leaves out.
                  properties:
                    kind:
                      description: "`HTTPRoute`, `GRPCRoute`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    name:
                      description: Name of the route. For Kuma's kinds, as `torii get` shows it. Required.
                      type: string
                    namespace:
                      description: By default that of the policy. Only for the kinds of Gateway API.
                      type: string
                    sectionName:
                      description: Exempts only the rule with this name. Only for the kinds of Gateway API.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              maxRequestSize:
                description: A size such as `10Mi`. A larger request gets 413. Required.
                x-kubernetes-int-or-string: true
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: circuitbreakers.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: CircuitBreaker
    listKind: CircuitBreakerList
    plural: circuitbreakers
    shortNames:
    - circuit-breaker
    singular: circuitbreaker
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: CircuitBreaker resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Limits the load on a service and ejects its failing endpoints. An omitted field
              comes from a more general CircuitBreaker, or else has its default.
            properties:
              conf:
                description: The settings, with at least one detector or threshold. Required.
                nullable: true
                properties:
                  baseEjectionTime:
                    description: "Duration of the first ejection. The second lasts twice as long, and so on. Defaults to 30s with `detectors`, and to 5s without. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  detectors:
                    description: >-
                      What ejects an endpoint. Write `{}` to turn on a detector with its defaults.
                      Without detectors, three connection failures in a row do.
                    nullable: true
                    properties:
                      failure:
                        description: Ejects an endpoint whose failure rate reaches a threshold.
                        nullable: true
                        properties:
                          minimumHosts:
                            description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          requestVolume:
                            description: "Requests per interval that an endpoint needs to be considered. Defaults to 50. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          threshold:
                            description: "The failure rate, in percent. Defaults to 85. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      gatewayErrors:
                        description: Ejects after 502, 503 and 504 responses in a row.
                        nullable: true
                        properties:
                          consecutive:
                            description: "The number of errors in a row that ejects an endpoint. Defaults to 5. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      localErrors:
                        description: >-
                          Ejects after connection failures and timeouts in a row. Needs
                          `splitExternalAndLocalErrors`.
                        nullable: true
                        properties:
                          consecutive:
                            description: "The number of errors in a row that ejects an endpoint. Defaults to 5. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      standardDeviation:
                        description: Ejects an endpoint whose success rate is far below that of the others.
                        nullable: true
                        properties:
                          factor:
                            description: "The distance below the mean success rate, in standard deviations. Defaults to 1.9. Type: number."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          minimumHosts:
                            description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          requestVolume:
                            description: "Requests per interval that an endpoint needs to be considered. Defaults to 100. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      totalErrors:
                        description: Ejects after 5xx responses in a row.
                        nullable: true
                        properties:
                          consecutive:
                            description: "The number of errors in a row that ejects an endpoint. Defaults to 5. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  interval:
                    description: "Time between checks for outliers and for expired ejections. Defaults to 10s with `detectors`, and to 5s without. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  maxEjectionPercent:
                    description: "The share of endpoints that may be ejected, from 0 to 100. One endpoint always may. Defaults to 10 with `detectors`, and to 100 without. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  splitExternalAndLocalErrors:
                    description: "Whether the detectors count connection failures apart from error responses. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  thresholds:
                    description: The limits of each proxy for each service.
                    nullable: true
                    properties:
                      maxConnections:
                        description: "Open connections. Defaults to 50,000. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      maxPendingRequests:
                        description: "Requests that wait for a connection. Defaults to 50,000. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      maxRequests:
                        description: "Active requests. Defaults to 50,000. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      maxRetries:
                        description: "Active retries. Defaults to 1,024. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: clienttrafficpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: ClientTrafficPolicy
    listKind: ClientTrafficPolicyList
    plural: clienttrafficpolicies
    singular: clienttrafficpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Sets how a gateway treats the connections and requests of clients. A change can
          drain the affected connections.
        properties:
          spec:
            description: >-
              Sets how a gateway treats the connections and requests of clients. A change can
              drain the affected connections.
            properties:
              accessLog:
                description: "Logs each request as JSON. Write `accessLog: {}` for standard output."
                properties:
                  path:
                    description: "`/dev/stdout` (the default), or an absolute path on each proxy's host that ends in `access.log`."
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              ambiguousPaths:
                description: "What a path does that a backend could read as that of a protected route: `Reject` or `Allow`. Defaults to `Reject`. A MeshGateway that keeps neither escaped nor repeated slashes by default guards only the restrictions of edge policies."
                enum:
                - Reject
                - Allow
                type: string
              clientAddress:
                description: Takes the client's address from a load balancer or CDN.
                properties:
                  forwardedForHops:
                    description: >-
                      The number of trusted proxies that append to `X-Forwarded-For`. Defaults to 1,
                      or to 0 with `proxyProtocol`.
                    type: integer
                  header:
                    description: >-
                      The header in which they state the client's address, such as
                      `CF-Connecting-IP`. They must overwrite it or append to it. Its last entry counts, without a port.
                      Excludes `forwardedForHops`.
                    type: string
                  proxyProtocol:
                    description: >-
                      Whether every connection to the port starts with the PROXY protocol. Others are
                      closed.
                    type: boolean
                  trustedSources:
                    description: >-
                      The addresses or ranges from which they connect. No other client can state an
                      address. Required.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              clientCertificate:
                description: Asks clients for a certificate, or passes it on.
                properties:
                  caRef:
                    description: >-
                      A ConfigMap with the key `ca.crt`, which verifies them. It replaces
                      `spec.tls.frontend` of a Gateway.
                    properties:
                      name:
                        description: Its name. Required.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  forward:
                    description: >-
                      Whether backends receive the certificate's details in
                      `X-Forwarded-Client-Cert`. Defaults to false.
                    type: boolean
                  mode:
                    description: "`Required` (the default) or `Optional`. Needs `caRef`."
                    enum:
                    - Required
                    - Optional
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              escapedSlashes:
                description: "What `%2F` and `%5C` in a path do: `Keep` (the default of a Gateway), `Redirect` (that of a MeshGateway) or `Reject`."
                enum:
                - Redirect
                - Keep
                - Reject
                type: string
              headers:
                description: Limits and edits of request headers.
                properties:
                  forwarded:
                    description: "`Set` gives backends `X-Real-IP`, `X-Forwarded-Host` and `X-Forwarded-Port`, and is the default with `clientAddress`. `Remove` only removes those of untrusted clients. Otherwise a Gateway sets only `X-Forwarded-Host`."
                    enum:
                    - Remove
                    - Set
                    type: string
                  maxSize:
                    description: Maximum size of all headers, from 1Ki to 1Mi. Defaults to 60Ki.
                    x-kubernetes-int-or-string: true
                  underscores:
                    description: "What a name with an underscore does: `Allow` (the default of a Gateway), `Reject` (that of a MeshGateway) or `Drop`."
                    enum:
                    - Reject
                    - Drop
                    - Allow
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              http3:
                description: "Also serves HTTP/3 on the UDP port with the same number. Write `http3: {}` for the defaults."
                properties:
                  advertisedPort:
                    description: The UDP port that `Alt-Svc` tells clients. Defaults to the listener's port.
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              intendedBypasses:
                description: >-
                  The hostnames and ports on which routes may reach the same backends and paths
                  without a client certificate. Status has a warning for any other. It changes no
                  request. At most 64.
                items:
                  description: >-
                    Where routes may reach a protected backend and path without the policy. Set at
                    least one field.
                  properties:
                    hostname:
                      description: >-
                        A hostname, a wildcard such as `*.example.com`, or `*` for the routes without
                        hostnames. Defaults to all hostnames.
                      type: string
                    port:
                      description: The port of a listener. Defaults to all ports.
                      type: integer
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              mergeSlashes:
                description: "Whether `//` in a path becomes `/`. Defaults to false on a Gateway, and to true on a MeshGateway or with `escapedSlashes: Redirect`."
                type: boolean
              metricsPort:
                description: >-
                  Serves Envoy's statistics for Prometheus at `/metrics` on this port of each
                  proxy, without authentication. Only for whole Gateways.
                type: integer
              retry:
                description: The retries of the rules that have no `retry`.
                properties:
                  attempts:
                    description: Maximum number of retries, from 0 to 10. Defaults to 1.
                    type: integer
                  backoff:
                    description: Base interval between attempts, from 1ms to 1m. Defaults to 25ms.
                    type: string
                  codes:
                    description: Response statuses from 400 to 599 to retry, besides connection errors.
                    items:
                      type: integer
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRefs:
                description: The Gateways or MeshGateways, or single listeners of them. Required.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              timeouts:
                description: The timeouts of requests and client connections. Those of a rule override them.
                properties:
                  connectionIdle:
                    description: Time for which a client's connection may have no request. Defaults to 16m.
                    type: string
                  request:
                    description: >-
                      Time from the end of a request or gRPC call to the end of its response, with
                      all retries. `0s` disables it. Defaults to that on a Gateway, and to 15s on a
                      MeshGateway.
                    type: string
                  requestHeaders:
                    description: Time in which a client must send the headers of a request. Defaults to 10s.
                    type: string
                  streamIdle:
                    description: >-
                      Time for which a request, stream or WebSocket may have no data. `0s` disables
                      it. Defaults to 30m.
                    type: string
                  upload:
                    description: >-
                      Time in which a client must send a whole request, unless the response has
                      begun. By default, only `streamIdle` ends an upload.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: The TLS versions, and when certificates are loaded.
                properties:
                  certificateLoading:
                    description: "When proxies load the certificates of a Gateway's ListenerSets: `Eager` (the default) or `OnDemand`, which suits thousands of domains, but has neither session resumption nor HTTP/3."
                    enum:
                    - Eager
                    - OnDemand
                    type: string
                  maxVersion:
                    description: The highest version. Defaults to `"1.3"`.
                    enum:
                    - "1.2"
                    - "1.3"
                    type: string
                  minVersion:
                    description: The lowest version. Defaults to `"1.2"`.
                    enum:
                    - "1.2"
                    - "1.3"
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tracing:
                description: Sends a span for each HTTP request to an OpenTelemetry collector.
                properties:
                  endpoint:
                    description: "`HOST:PORT` for OTLP over gRPC, or an `http` or `https` URL for OTLP over HTTP. A URL without a path gets `/v1/traces`. Required."
                    type: string
                  percent:
                    description: >-
                      The share of requests that start a trace, from 0 to 100. Write a fraction as a
                      string. Defaults to 100.
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              upgrades:
                description: >-
                  The protocols that `Upgrade` may name, at most 32. Others get 403. Defaults to
                  `websocket`, and on a Gateway also `spdy/3.1`, `tcp`, `derp`,
                  `tailscale-control-protocol`, `proxmox-backup-protocol-v1` and `proxmox-backup-reader-protocol-v1`.
                items:
                  type: string
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: compressionpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: CompressionPolicy
    listKind: CompressionPolicyList
    plural: compressionpolicies
    singular: compressionpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Compresses responses. It replaces the gzip compression that a MeshGateway has
          by default.
        properties:
          spec:
            description: >-
              Compresses responses. It replaces the gzip compression that a MeshGateway has
              by default.
            properties:
              contentTypes:
                description: >-
                  The media types to compress. Defaults to HTML, CSS, JavaScript, JSON, XML,
                  plain text, WebAssembly, and the types that end in `+json` or `+xml`.
                items:
                  type: string
                type: array
              encodings:
                description: >-
                  Of `br`, `gzip` and `zstd`, the preferred one first. An empty list turns
                  compression off. `zstd` holds a streamed response back until it ends.
                items:
                  description: A content encoding.
                  enum:
                  - br
                  - gzip
                  - zstd
                  type: string
                type: array
              minSize:
                description: Smaller responses are not compressed. Defaults to `1Ki`.
                x-kubernetes-int-or-string: true
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: corspolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: CORSPolicy
    listKind: CORSPolicyList
    plural: corspolicies
    singular: corspolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Answers preflight requests and sets the CORS headers of responses, in place of
          the backend's. The CORS filter of an HTTPRoute's rule wins.
        properties:
          spec:
            description: >-
              Answers preflight requests and sets the CORS headers of responses, in place of
              the backend's. The CORS filter of an HTTPRoute's rule wins.
            properties:
              allowCredentials:
                description: Whether requests may carry cookies. Cannot be combined with the origin `*`.
                type: boolean
              allowHeaders:
                description: Request headers, or `*`.
                items:
                  type: string
                type: array
              allowMethods:
                description: Methods, or `*`.
                items:
                  type: string
                type: array
              allowOrigins:
                description: >-
                  Origins such as `https://app.example.com`, `https://*.example.com` or `*`.
                  Required.
                items:
                  type: string
                type: array
              exposeHeaders:
                description: Response headers that scripts may read.
                items:
                  type: string
                type: array
              maxAge:
                description: How long browsers may cache a preflight, in seconds. Defaults to 5.
                type: integer
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: dataplanes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Dataplane
    listKind: DataplaneList
    plural: dataplanes
    shortNames:
    - dp
    singular: dataplane
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Dataplane resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: "One proxy: a gateway, or the sidecar of an application."
            properties:
              metrics:
                description: "Overrides the Mesh's metrics backend in a Kuma zone. This field has no effect in Torii zones: use a MeshMetric to open a metrics port."
                nullable: true
                properties:
                  conf:
                    description: The settings, such as `port` (5670 by default) and `path` (`/metrics`).
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name that `enabledBackend` refers to. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: "Must be `prometheus`. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              networking:
                description: The addresses, ports and role of the proxy. Required.
                nullable: true
                properties:
                  address:
                    description: "The IP address or DNS name of the proxy. Required. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  admin:
                    description: Envoy's admin interface.
                    nullable: true
                    properties:
                      port:
                        description: "The port on 127.0.0.1, for `kuma-dp`. Defaults to 9901. `torii dp run` uses a Unix socket. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  advertisedAddress:
                    description: "The address that other proxies connect to, for example outside a container. Defaults to `address`. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  gateway:
                    description: Makes the proxy a gateway.
                    nullable: true
                    properties:
                      tags:
                        description: "Tags by which MeshGateways and policies select the proxy. Must include `kuma.io/service`. The zone sets `kuma.io/zone`. Required. Type: map of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      type:
                        description: "`BUILTIN` serves the listeners of a MeshGateway or Gateway. `DELEGATED`, the default, is the sidecar of another gateway, and handles only its outbound traffic. Type: DELEGATED | BUILTIN."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  inbound:
                    description: "The ports on which the application serves the mesh. Not allowed with `gateway`. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        address:
                          description: "The IP address on which the sidecar accepts clients. Defaults to `networking.address`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        health:
                          description: The readiness of the application. Without it, only `state` decides.
                          nullable: true
                          properties:
                            ready:
                              description: "Whether the inbound may get traffic. Defaults to false. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name by which a `sectionName` or the `targetPort` of a MeshService refers to the inbound. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        port:
                          description: "The port on which the sidecar accepts clients. Required. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        protocol:
                          description: "The application's protocol if there is no tag `kuma.io/protocol`: `tcp`, `http`, `http2`, `grpc` or `kafka`. Defaults to `tcp`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        serviceAddress:
                          description: "The IP address of the application. Defaults to the inbound's `address`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        servicePort:
                          description: "The port of the application. Defaults to `port`. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        serviceProbe:
                          description: >-
                            Makes the sidecar check the application, so that the inbound gets traffic only
                            while the check passes. Restart the proxy after you add the first one.
                          nullable: true
                          properties:
                            healthyThreshold:
                              description: "Passed checks that make it ready again. Defaults to 1. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            interval:
                              description: "Time between checks. Defaults to 1s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            tcp:
                              description: "Checks by opening a connection, which is the only kind of check. Write `tcp: {}`."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            timeout:
                              description: "Timeout of a check. Defaults to 2s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            unhealthyThreshold:
                              description: "Failed checks that make the inbound unready. Defaults to 1. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        state:
                          description: "Only a `Ready` inbound gets traffic. Defaults to `Ready`. Type: Ready | NotReady | Ignored."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags by which routes and policies select the inbound. Must include `kuma.io/service`. The zone sets `kuma.io/zone`. Required. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  listeners:
                    description: "Zone ingress and egress listeners of a proxy in a Kuma zone. This field has no effect in Torii zones: run a ZoneIngress or a ZoneEgress instead. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        address:
                          description: "The IP address to listen on. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name by which policies refer to the listener. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        port:
                          description: "The port to listen on. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        state:
                          description: "Whether the listener may get traffic. Defaults to `Ready`. Type: Ready | NotReady."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "The role that the listener has. Type: Unspecified | ZoneIngress | ZoneEgress."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  outbound:
                    description: "Local ports that lead to other services, for use without transparent proxying. Not allowed on a builtin gateway. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        address:
                          description: "The IP address that the application connects to. Defaults to 127.0.0.1. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        backendRef:
                          description: The destination as a service resource, instead of `tags`.
                          nullable: true
                          properties:
                            kind:
                              description: "`MeshService`, `MeshExternalService` or `MeshMultiZoneService`. Required. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            labels:
                              description: "Labels that the service must have. Type: map of string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            name:
                              description: "The name of the service. Set this or `labels`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            port:
                              description: "The port of the service. Only a MeshExternalService needs none. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        port:
                          description: "The port that the application connects to. Required. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "The tags of the destination, including `kuma.io/service`. Set either this or `backendRef`. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  transparentProxying:
                    description: Set if the host redirects the application's connections to the sidecar.
                    nullable: true
                    properties:
                      directAccessServices:
                        description: "Services whose single instances the application may address in a Kuma zone. This field has no effect in Torii zones: use the service's hostname, or a headless Service to reach single pods. Type: list of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      ipFamilyMode:
                        description: "`IPv4` leaves IPv6 out, and `DualStack` and `IPv6` include it. By default, IPv6 is included if the host has it. Type: UnSpecified | DualStack | IPv4 | IPv6."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      reachableBackends:
                        description: "The service resources that the application may reach. By default all, or none with `reachableServices` or the Mesh's `meshServices.mode: ReachableBackends`."
                        nullable: true
                        properties:
                          refs:
                            description: "The services. Type: list of object."
                            items:
                              nullable: true
                              properties:
                                kind:
                                  description: "`MeshService`, `MeshExternalService` or `MeshMultiZoneService`. Required. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                labels:
                                  description: "Labels that the services must have. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                name:
                                  description: "The name of the service. Set either this or `labels`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                namespace:
                                  description: "The Kubernetes namespace of the service. Needs `name`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                port:
                                  description: "One port of the service. Defaults to all. Type: integer."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      reachableServices:
                        description: "The `kuma.io/service` tags that the application may reach. By default all, unless the Mesh has `meshServices.mode: Exclusive`. Type: list of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      redirectPortInbound:
                        description: "The port to which the host redirects inbound connections, usually 15006. By default, none is opened. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      redirectPortInboundV6:
                        description: "A separate port for inbound IPv6 connections. Defaults to `redirectPortInbound`. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      redirectPortOutbound:
                        description: "The port to which the host redirects outbound connections, usually 15001. By default, none is opened. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              probes:
                description: "HTTP probes that a sidecar in a Kuma zone forwards without mTLS. This field has no effect in Torii zones, whose sidecars serve no virtual probes: probe a port that is not redirected, or use the serviceProbe of an inbound."
                nullable: true
                properties:
                  endpoints:
                    description: "The probes to forward. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        inboundPath:
                          description: "The application's path for the probe. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        inboundPort:
                          description: "The application's port for the probe. Required. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        path:
                          description: "The path that the prober requests. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  port:
                    description: "The port that serves the probes. Required. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: errorpagepolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: ErrorPagePolicy
    listKind: ErrorPagePolicyList
    plural: errorpagepolicies
    singular: errorpagepolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Replaces error responses with pages, and turns maintenance mode on.
        properties:
          spec:
            description: Replaces error responses with pages, and turns maintenance mode on.
            properties:
              maintenance:
                description: "If set, requests get 503, with that status's page. Write `maintenance: {}` for the defaults."
                properties:
                  exceptSourceIPs:
                    description: The addresses or ranges whose requests are served as usual.
                    items:
                      type: string
                    type: array
                  retryAfter:
                    description: Sent as `Retry-After`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              pages:
                description: The first page that fits a response replaces its body and headers.
                items:
                  description: >-
                    The page of some statuses. Only clients whose `Accept` header names its content
                    type get it.
                  properties:
                    body:
                      description: The page, at most 64 KiB. Required.
                      properties:
                        configMapRef:
                          description: An entry of a ConfigMap.
                          properties:
                            key:
                              description: Key of the entry. May be omitted if there is only one.
                              type: string
                            name:
                              description: Name of the Secret or ConfigMap. Required.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        inline:
                          description: The text itself.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    contentType:
                      description: The media type of the page. Defaults to `text/html`.
                      type: string
                    from:
                      description: "`Gateway` (the default) replaces only the gateway's own responses, and `Any` also a backend's."
                      enum:
                      - Gateway
                      - Any
                      type: string
                    statuses:
                      description: The statuses to replace, from 400 to 599. Required.
                      items:
                        type: integer
                      type: array
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: externalservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: ExternalService
    listKind: ExternalServiceList
    plural: externalservices
    shortNames:
    - external-service
    singular: externalservice
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: ExternalService resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: A service outside the mesh. Routes and outbounds refer to it by its tags.
            properties:
              networking:
                description: How proxies reach the service. Required.
                nullable: true
                properties:
                  address:
                    description: "`HOST:PORT`, where the host is an IP address or a DNS name. A name is looked up every 5s. Required. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  disableHostDNSEntry:
                    description: "If true, sidecars do not route the host in `address`, so applications must use `NAME.mesh`. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tls:
                    description: TLS to the service. By default, traffic is sent as it is.
                    nullable: true
                    properties:
                      allowRenegotiation:
                        description: "Whether the server may renegotiate the session. Defaults to false. Type: boolean."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      caCert:
                        description: >-
                          The CA certificates that verify the server, in PEM format. Defaults to the
                          trust store of the proxy's host.
                        nullable: true
                        properties:
                          file:
                            description: "A path on the host of a Kuma control plane. Torii rejects it. Alternative to `secret`, `inline`, `inlineString`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inline:
                            description: "The data in Base64. Alternative to `secret`, `file`, `inlineString`. Type: Base64 string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inlineString:
                            description: "The data as text. Alternative to `secret`, `file`, `inline`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          secret:
                            description: "The name of a Secret in the same mesh. Alternative to `file`, `inline`, `inlineString`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      clientCert:
                        description: The certificate that the proxy presents, in PEM format. Needs `clientKey`.
                        nullable: true
                        properties:
                          file:
                            description: "A path on the host of a Kuma control plane. Torii rejects it. Alternative to `secret`, `inline`, `inlineString`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inline:
                            description: "The data in Base64. Alternative to `secret`, `file`, `inlineString`. Type: Base64 string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inlineString:
                            description: "The data as text. Alternative to `secret`, `file`, `inline`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          secret:
                            description: "The name of a Secret in the same mesh. Alternative to `file`, `inline`, `inlineString`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      clientKey:
                        description: The private key of `clientCert`, in PEM format.
                        nullable: true
                        properties:
                          file:
                            description: "A path on the host of a Kuma control plane. Torii rejects it. Alternative to `secret`, `inline`, `inlineString`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inline:
                            description: "The data in Base64. Alternative to `secret`, `file`, `inlineString`. Type: Base64 string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inlineString:
                            description: "The data as text. Alternative to `secret`, `file`, `inline`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          secret:
                            description: "The name of a Secret in the same mesh. Alternative to `file`, `inline`, `inlineString`. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      enabled:
                        description: "Whether the proxy connects with TLS. Defaults to false. Type: boolean."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      serverName:
                        description: "The SNI, and the name that the server's certificate must have. Defaults to the host in `address`. Type: string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      skipHostnameVerification:
                        description: "Whether a certificate for any name is accepted. Its CA is still verified. Defaults to false. Type: boolean."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              tags:
                description: "Must include `kuma.io/service`. `kuma.io/protocol` gives the protocol, and `kuma.io/zone` the only zone that connects to it. Required. Type: map of string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: faultinjections.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: FaultInjection
    listKind: FaultInjectionList
    plural: faultinjections
    shortNames:
    - fault-injection
    singular: faultinjection
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: FaultInjection resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: Injects faults into HTTP requests, to test how applications handle them.
            properties:
              conf:
                description: The faults, at least one. Required.
                nullable: true
                properties:
                  abort:
                    description: Responds without forwarding the request.
                    nullable: true
                    properties:
                      httpStatus:
                        description: "The status of the response. Required. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      percentage:
                        description: "The share of requests, from 0 to 100. Required. Type: number."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  delay:
                    description: Delays the request.
                    nullable: true
                    properties:
                      percentage:
                        description: "The share of requests, from 0 to 100. Required. Type: number."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      value:
                        description: "The length of the delay. Required. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  responseBandwidth:
                    description: Slows down the response.
                    nullable: true
                    properties:
                      limit:
                        description: "A number followed by `kbps`, `mbps` or `gbps`, such as `50 mbps`. Required. Type: string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      percentage:
                        description: "The share of requests, from 0 to 100. Required. Type: number."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags, including `kuma.io/protocol`. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: gatewayparameters.torii.io
spec:
  group: torii.io
  names:
    kind: GatewayParameters
    listKind: GatewayParametersList
    plural: gatewayparameters
    singular: gatewayparameters
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          GatewayParameters configures the pods and the Service of a Gateway, or of all
          Gateways of a class.
        properties:
          spec:
            description: >-
              Desired pods and Service of the Gateways that reference this object, or whose
              class does. The fields of a Gateway's parameters override those of its class.
            properties:
              accessLog:
                description: >-
                  Writes a line for each request or TCP connection to the pods' standard output,
                  as `Text` or `Json`. Defaults to `Disabled`.
                enum:
                - Disabled
                - Text
                - Json
                type: string
              daemonSet:
                description: >-
                  Runs one pod on each node and opens ports of the nodes, in place of a
                  Deployment. Only the parameters of a GatewayClass can have it.
                properties:
                  hostPorts:
                    description: >-
                      Ports of each node that lead to the listeners with the same port, for TCP and
                      UDP. Required.
                    items:
                      format: int32
                      maximum: 65535.0
                      minimum: 1.0
                      type: integer
                    minItems: 1
                    type: array
                  namespaces:
                    description: >-
                      Namespaces whose Gateways may use these ports, in addition to the namespace of
                      this object.
                    items:
                      type: string
                    type: array
                required:
                - hostPorts
                type: object
              disruptionBudget:
                description: >-
                  The PodDisruptionBudget, which exists while the Deployment has more than one
                  replica.
                properties:
                  enabled:
                    description: Whether Torii creates the budget. Turn it off to use your own. Defaults to true.
                    type: boolean
                  maxUnavailable:
                    description: >-
                      Number of pods that can be evicted at once, or a percentage such as `25%`,
                      which is rounded up. Defaults to 1.
                    minimum: 1.0
                    pattern: ^(100|[1-9][0-9]?)%$
                    x-kubernetes-int-or-string: true
                type: object
              loadBalancerDelaySeconds:
                description: "Seconds that the load balancer needs to notice that a node has gained or lost a gateway pod: the interval of its health checks times their threshold. Pods stop and are replaced that much more slowly. Defaults to 20. Not used with the Service type `ClusterIP`."
                format: int32
                maximum: 3600.0
                minimum: 0.0
                type: integer
              podTemplate:
                description: Additional settings for the gateway pods.
                properties:
                  metadata:
                    description: Additional annotations and labels.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels to add.
                        type: object
                    type: object
                  spec:
                    description: Fields of the pod's spec.
                    properties:
                      affinity:
                        description: Node and pod affinity, as in a pod's spec.
                        properties:
                          nodeAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      container:
                        description: Additional container settings.
                        properties:
                          securityContext:
                            description: Security context of the container.
                            properties:
                              readOnlyRootFilesystem:
                                description: Whether the root filesystem is read-only. Defaults to true.
                                type: boolean
                            type: object
                        type: object
                      imagePullSecrets:
                        description: Image pull Secrets, in addition to those that all proxies use.
                        items:
                          properties:
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      nodeSelector:
                        additionalProperties:
                          type: string
                        description: Labels that a node must have to run the pods.
                        type: object
                      priorityClassName:
                        description: PriorityClass of the pods.
                        type: string
                      runtimeClassName:
                        description: RuntimeClass of the pods.
                        type: string
                      schedulerName:
                        description: Scheduler of the pods.
                        type: string
                      securityContext:
                        description: Security context of the pod.
                        properties:
                          fsGroup:
                            description: ID of the group that owns the pod's volumes.
                            format: int64
                            type: integer
                        type: object
                      serviceAccountName:
                        description: ServiceAccount of the pods. Its token is not mounted.
                        type: string
                      tolerations:
                        description: Tolerations, as in a pod's spec.
                        items:
                          properties:
                            effect:
                              type: string
                            key:
                              type: string
                            operator:
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        description: "Topology spread constraints, as in a pod's spec. The pods of a MeshGatewayInstance have the label `app: NAME`, and those of a Gateway `gateway.networking.k8s.io/gateway-name: NAME`."
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              type: integer
                            minDomains:
                              format: int32
                              type: integer
                            nodeAffinityPolicy:
                              type: string
                            nodeTaintsPolicy:
                              type: string
                            topologyKey:
                              type: string
                            whenUnsatisfiable:
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                    type: object
                type: object
              replicas:
                description: >-
                  Number of gateway pods. If unset, a new Gateway gets two, and an autoscaler can
                  change the count.
                format: int32
                minimum: 1.0
                type: integer
              resources:
                description: Resource requests and limits of the gateway container. Replaces the defaults.
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          type: string
                        request:
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  limits:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    type: object
                type: object
              serviceTemplate:
                description: Additional settings for the Service.
                properties:
                  metadata:
                    description: Additional annotations and labels.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels to add.
                        type: object
                    type: object
                  spec:
                    description: Fields of the Service's spec.
                    properties:
                      allocateLoadBalancerNodePorts:
                        description: Whether a `LoadBalancer` Service gets node ports.
                        type: boolean
                      externalTrafficPolicy:
                        description: >-
                          Requires the type `LoadBalancer` or `NodePort`. Defaults to `Local`, which
                          preserves client addresses. With `Cluster`, address rules and limits see the address
                          of a node instead.
                        enum:
                        - Cluster
                        - Local
                        type: string
                      internalTrafficPolicy:
                        description: "`Local` sends traffic from inside the cluster only to pods on the client's node."
                        enum:
                        - Cluster
                        - Local
                        type: string
                      ipFamilyPolicy:
                        description: >-
                          IP families of the Service. If unset, the field is left to Kubernetes or
                          another manager.
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerClass:
                        description: >-
                          Load balancer implementation. Kubernetes does not allow changing it on an
                          existing Service.
                        type: string
                      loadBalancerIP:
                        description: Address to request from the load balancer.
                        type: string
                      loadBalancerSourceRanges:
                        description: CIDRs of the clients that the load balancer accepts.
                        items:
                          type: string
                        type: array
                      sessionAffinity:
                        description: "`ClientIP` sends all connections of a client to one pod."
                        enum:
                        - None
                        - ClientIP
                        type: string
                    type: object
                type: object
              serviceType:
                description: >-
                  Type of the Service that exposes the gateway pods. Defaults to `LoadBalancer`,
                  or to `ClusterIP` with `daemonSet`.
                enum:
                - LoadBalancer
                - ClusterIP
                - NodePort
                type: string
            type: object
        type: object
    served: true
    storage: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: globaltrafficpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: GlobalTrafficPolicy
    listKind: GlobalTrafficPolicyList
    plural: globaltrafficpolicies
    singular: globaltrafficpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Gives each hostname of a gateway a health endpoint for a global load balancer,
          and lets its Services fail over to other zones.
        properties:
          spec:
            description: >-
              Gives each hostname of a gateway a health endpoint for a global load balancer,
              and lets its Services fail over to other zones.
            properties:
              failover:
                description: >-
                  Where requests go while a Service has no working endpoint in their zone. By
                  default they fail.
                properties:
                  port:
                    description: >-
                      The port on which the gateway's proxies accept each other. Defaults to 15443.
                      Only for a gateway.
                    type: integer
                  zones:
                    description: A zone that no entry has in `from` does not fail over.
                    items:
                      description: Where the requests of some zones may go.
                      properties:
                        from:
                          description: >-
                            The list of zones that accept the requests, or `Any` in the only entry.
                            Required.
                          x-kubernetes-preserve-unknown-fields: true
                        to:
                          description: A list of zones, the preferred one first, or `Any`. Required.
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              health:
                description: The settings of the health endpoint, which every policy of a gateway turns on.
                properties:
                  hosts:
                    description: What each hostname needs. One that is not listed requires the path `/`.
                    items:
                      description: What a hostname needs to be healthy.
                      properties:
                        hostname:
                          description: >-
                            A hostname, or a wildcard such as `*.example.com`. The most specific entry
                            applies. Required.
                          type: string
                        requires:
                          description: Request paths. The rule that serves a `GET` of each must be healthy. Required.
                          items:
                            type: string
                          type: array
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  minHealthyPercent:
                    description: >-
                      The share of a required rule's endpoints in this zone that must be healthy,
                      from 1 (the default) to 100.
                    type: integer
                  path:
                    description: >-
                      Its path on every HTTP and HTTPS listener. Defaults to
                      `/.well-known/torii/health`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRefs:
                description: >-
                  Whole Gateways or MeshGateways. Or HTTPRoutes, whose policy can only narrow the
                  gateway's `failover.zones`. Required.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: healthchecks.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: HealthCheck
    listKind: HealthCheckList
    plural: healthchecks
    shortNames:
    - health-check
    singular: healthcheck
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: HealthCheck resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Active health checks, which each client proxy sends to each endpoint of a
              service.
            properties:
              conf:
                description: The check. Required.
                nullable: true
                properties:
                  alwaysLogHealthCheckFailures:
                    description: "Whether every failure is logged, not only the first. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  eventLogPath:
                    description: "A file on the proxy's host that receives health check events. Defaults to none. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  failTrafficOnPanic:
                    description: "Whether requests fail below that threshold instead. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  healthyPanicThreshold:
                    description: "The percentage of healthy endpoints below which all endpoints get traffic. By default, they do only if none is healthy. Type: number."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  healthyThreshold:
                    description: "Passed checks that make it healthy again. Required. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  http:
                    description: Checks with an HTTP request. Not allowed with `tcp`.
                    nullable: true
                    properties:
                      expectedStatuses:
                        description: "The statuses of a healthy endpoint. Defaults to 200. Type: list of integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      path:
                        description: "The path of the request. Required. Type: string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      requestHeadersToAdd:
                        description: "The headers of the request. Host defaults to the hostname of an ExternalService, or else to the name of the Envoy cluster. Type: list of object."
                        items:
                          nullable: true
                          properties:
                            append:
                              description: "Whether the value is added to existing ones instead of replacing them. Defaults to true. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            header:
                              description: The name and the value. Required.
                              nullable: true
                              properties:
                                key:
                                  description: "The name of the header. `host` sets the Host header. Required. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                value:
                                  description: "The value. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  initialJitter:
                    description: "Maximum random delay of the first check. Defaults to none. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  interval:
                    description: "Time between checks. Required. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  intervalJitter:
                    description: "Maximum random addition to each interval. Defaults to none. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  intervalJitterPercent:
                    description: "A further random addition, in percent of the interval. Defaults to 0. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  noTrafficInterval:
                    description: "Time between checks until the service has had traffic. Defaults to 1m. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  reuseConnection:
                    description: "Whether checks share a connection. Defaults to true. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tcp:
                    description: >-
                      Checks by exchanging bytes. With neither this nor `http`, a check only opens a
                      connection.
                    nullable: true
                    properties:
                      receive:
                        description: "The byte sequences to expect, in this order. Type: list of Base64 string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      send:
                        description: "The bytes to send. By default, none. Type: Base64 string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  timeout:
                    description: "Timeout of a check. Required. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  unhealthyThreshold:
                    description: "Failed checks that make an endpoint unhealthy. Required. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: hostnamegenerators.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: HostnameGenerator
    listKind: HostnameGeneratorList
    plural: hostnamegenerators
    shortNames:
    - hg
    singular: hostnamegenerator
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: HostnameGenerator resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Gives hostnames to MeshServices, MeshExternalServices or MeshMultiZoneServices.
            properties:
              extension:
                description: >-
                  Settings for an extension of Kuma. This field has no effect in Torii zones,
                  which use only spec.template.
                nullable: true
                properties:
                  config:
                    description: "Any configuration. Type: any."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: "Name of the extension. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: The services that get a hostname, in all meshes. Required.
                nullable: true
                properties:
                  meshExternalService:
                    description: Selects MeshExternalServices.
                    nullable: true
                    properties:
                      matchLabels:
                        description: "Labels that a resource must all have, with exactly these values. Type: map of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  meshMultiZoneService:
                    description: Selects MeshMultiZoneServices.
                    nullable: true
                    properties:
                      matchLabels:
                        description: "Labels that a resource must all have, with exactly these values. Type: map of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  meshService:
                    description: Selects MeshServices.
                    nullable: true
                    properties:
                      matchLabels:
                        description: "Labels that a resource must all have, with exactly these values. Type: map of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              template:
                description: "The hostname. Can contain `{{ .DisplayName }}`, `{{ .Name }}`, `{{ .Namespace }}`, `{{ .Mesh }}`, `{{ .Zone }}` and `{{ label \"KEY\" }}`. Required. Type: string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: httproutefilters.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: HTTPRouteFilter
    listKind: HTTPRouteFilterList
    plural: httproutefilters
    singular: httproutefilter
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Changes what a rule does with a request. Set exactly one of `directResponse`
          and `pathRewrite`.
        properties:
          spec:
            description: >-
              Changes what a rule does with a request. Set exactly one of `directResponse`
              and `pathRewrite`.
            properties:
              directResponse:
                description: Answers at the gateway. The rule then needs no backend.
                properties:
                  body:
                    description: The body, at most 4,096 bytes.
                    properties:
                      configMapRef:
                        description: An entry of a ConfigMap.
                        properties:
                          key:
                            description: Key of the entry. May be omitted if there is only one.
                            type: string
                          name:
                            description: Name of the Secret or ConfigMap. Required.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      inline:
                        description: The text itself.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  contentType:
                    description: The media type of the body. Defaults to `text/plain`.
                    type: string
                  statusCode:
                    description: The status, from 200 to 599. Defaults to 200.
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              pathRewrite:
                description: >-
                  Rewrites the path with a regular expression, in place of the rule's own path
                  rewrite.
                properties:
                  pattern:
                    description: An RE2 expression. Every match is replaced. Required.
                    type: string
                  substitution:
                    description: The replacement, in which `\1` to `\9` are the groups.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshaccesslogs.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshAccessLog
    listKind: MeshAccessLogList
    plural: meshaccesslogs
    shortNames:
    - mal
    singular: meshaccesslog
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshAccessLog resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Access logs of proxies.
            properties:
              from:
                description: "The logs of inbound traffic. Deprecated in favor of `rules`. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        backends:
                          description: "Each backend gets every entry. An empty list in `to` turns off the logs of a broader item. Type: list of object."
                          items:
                            description: A destination of access logs.
                            nullable: true
                            properties:
                              file:
                                description: A file.
                                nullable: true
                                properties:
                                  format:
                                    description: Defaults to Kuma's text format for the protocol.
                                    nullable: true
                                    properties:
                                      json:
                                        description: "The fields of a JSON object. Type: list of object."
                                        items:
                                          description: A field of an entry.
                                          nullable: true
                                          properties:
                                            key:
                                              description: "The name. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      omitEmptyValues:
                                        description: "Whether a value that is not available is left out. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      plain:
                                        description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of `plain` and `json` applies. Type: Plain | Json."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "The path, such as `/dev/stdout`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: An OpenTelemetry collector.
                                nullable: true
                                properties:
                                  attributes:
                                    description: "The attributes of a log record. Type: list of object."
                                    items:
                                      description: A field of an entry.
                                      nullable: true
                                      properties:
                                        key:
                                          description: "The name. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        value:
                                          description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  backendRef:
                                    description: A MeshOpenTelemetryBackend.
                                    nullable: true
                                    properties:
                                      kind:
                                        description: "The kind of the resource. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      labels:
                                        description: "Labels that the resource must have, such as `kuma.io/display-name`. The oldest match is used. Type: map of string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  body:
                                    description: "The body of a log record: a format string or an OTLP `AnyValue`. Defaults to Kuma's text format for the protocol. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  endpoint:
                                    description: "`HOST:PORT` of a collector that accepts gRPC. The port defaults to 4317. Deprecated in favor of `backendRef`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              tcp:
                                description: A TCP server.
                                nullable: true
                                properties:
                                  address:
                                    description: "`HOST:PORT`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  format:
                                    description: Defaults to Kuma's text format for the protocol.
                                    nullable: true
                                    properties:
                                      json:
                                        description: "The fields of a JSON object. Type: list of object."
                                        items:
                                          description: A field of an entry.
                                          nullable: true
                                          properties:
                                            key:
                                              description: "The name. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      omitEmptyValues:
                                        description: "Whether a value that is not available is left out. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      plain:
                                        description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of `plain` and `json` applies. Type: Plain | Json."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: "Which of the other fields applies. Type: Tcp | File | OpenTelemetry."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "The logs of inbound traffic. Every rule that matches a connection logs it. Type: list of object."
                items:
                  description: The configuration for inbound traffic.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        backends:
                          description: "Each backend gets every entry. An empty list in `to` turns off the logs of a broader item. Type: list of object."
                          items:
                            description: A destination of access logs.
                            nullable: true
                            properties:
                              file:
                                description: A file.
                                nullable: true
                                properties:
                                  format:
                                    description: Defaults to Kuma's text format for the protocol.
                                    nullable: true
                                    properties:
                                      json:
                                        description: "The fields of a JSON object. Type: list of object."
                                        items:
                                          description: A field of an entry.
                                          nullable: true
                                          properties:
                                            key:
                                              description: "The name. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      omitEmptyValues:
                                        description: "Whether a value that is not available is left out. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      plain:
                                        description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of `plain` and `json` applies. Type: Plain | Json."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "The path, such as `/dev/stdout`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: An OpenTelemetry collector.
                                nullable: true
                                properties:
                                  attributes:
                                    description: "The attributes of a log record. Type: list of object."
                                    items:
                                      description: A field of an entry.
                                      nullable: true
                                      properties:
                                        key:
                                          description: "The name. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        value:
                                          description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  backendRef:
                                    description: A MeshOpenTelemetryBackend.
                                    nullable: true
                                    properties:
                                      kind:
                                        description: "The kind of the resource. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      labels:
                                        description: "Labels that the resource must have, such as `kuma.io/display-name`. The oldest match is used. Type: map of string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  body:
                                    description: "The body of a log record: a format string or an OTLP `AnyValue`. Defaults to Kuma's text format for the protocol. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  endpoint:
                                    description: "`HOST:PORT` of a collector that accepts gRPC. The port defaults to 4317. Deprecated in favor of `backendRef`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              tcp:
                                description: A TCP server.
                                nullable: true
                                properties:
                                  address:
                                    description: "`HOST:PORT`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  format:
                                    description: Defaults to Kuma's text format for the protocol.
                                    nullable: true
                                    properties:
                                      json:
                                        description: "The fields of a JSON object. Type: list of object."
                                        items:
                                          description: A field of an entry.
                                          nullable: true
                                          properties:
                                            key:
                                              description: "The name. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      omitEmptyValues:
                                        description: "Whether a value that is not available is left out. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      plain:
                                        description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of `plain` and `json` applies. Type: Plain | Json."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: "Which of the other fields applies. Type: Tcp | File | OpenTelemetry."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: "The clients, any of which may match. Defaults to all. Type: list of object."
                      items:
                        description: Conditions on an inbound connection, all of which must hold.
                        nullable: true
                        properties:
                          sni:
                            description: The server name that the client requested.
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A DNS name. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The identity of the client.
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: Exact | Prefix."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies that log. Defaults to all.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The logs of outbound traffic, by destination. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        backends:
                          description: "Each backend gets every entry. An empty list in `to` turns off the logs of a broader item. Type: list of object."
                          items:
                            description: A destination of access logs.
                            nullable: true
                            properties:
                              file:
                                description: A file.
                                nullable: true
                                properties:
                                  format:
                                    description: Defaults to Kuma's text format for the protocol.
                                    nullable: true
                                    properties:
                                      json:
                                        description: "The fields of a JSON object. Type: list of object."
                                        items:
                                          description: A field of an entry.
                                          nullable: true
                                          properties:
                                            key:
                                              description: "The name. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      omitEmptyValues:
                                        description: "Whether a value that is not available is left out. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      plain:
                                        description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of `plain` and `json` applies. Type: Plain | Json."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "The path, such as `/dev/stdout`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              openTelemetry:
                                description: An OpenTelemetry collector.
                                nullable: true
                                properties:
                                  attributes:
                                    description: "The attributes of a log record. Type: list of object."
                                    items:
                                      description: A field of an entry.
                                      nullable: true
                                      properties:
                                        key:
                                          description: "The name. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        value:
                                          description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  backendRef:
                                    description: A MeshOpenTelemetryBackend.
                                    nullable: true
                                    properties:
                                      kind:
                                        description: "The kind of the resource. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      labels:
                                        description: "Labels that the resource must have, such as `kuma.io/display-name`. The oldest match is used. Type: map of string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  body:
                                    description: "The body of a log record: a format string or an OTLP `AnyValue`. Defaults to Kuma's text format for the protocol. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  endpoint:
                                    description: "`HOST:PORT` of a collector that accepts gRPC. The port defaults to 4317. Deprecated in favor of `backendRef`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              tcp:
                                description: A TCP server.
                                nullable: true
                                properties:
                                  address:
                                    description: "`HOST:PORT`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  format:
                                    description: Defaults to Kuma's text format for the protocol.
                                    nullable: true
                                    properties:
                                      json:
                                        description: "The fields of a JSON object. Type: list of object."
                                        items:
                                          description: A field of an entry.
                                          nullable: true
                                          properties:
                                            key:
                                              description: "The name. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      omitEmptyValues:
                                        description: "Whether a value that is not available is left out. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      plain:
                                        description: "Text with Envoy's operators and Kuma's placeholders. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of `plain` and `json` applies. Type: Plain | Json."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: "Which of the other fields applies. Type: Tcp | File | OpenTelemetry."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshcircuitbreakers.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshCircuitBreaker
    listKind: MeshCircuitBreakerList
    plural: meshcircuitbreakers
    shortNames:
    - mcb
    singular: meshcircuitbreaker
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshCircuitBreaker resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Connection limits and ejection of failing endpoints.
            properties:
              from:
                description: "The settings between a sidecar and its application. Deprecated: use `rules`. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        connectionLimits:
                          description: The limits of each proxy for each service.
                          nullable: true
                          properties:
                            maxConnectionPools:
                              description: "Connection pools. Unlimited by default. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxConnections:
                              description: "Open connections. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxPendingRequests:
                              description: "Requests that wait for a connection. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxRequests:
                              description: "Active requests. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxRetries:
                              description: "Active retries. Defaults to 1,024. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Ejection of failing endpoints.
                          nullable: true
                          properties:
                            baseEjectionTime:
                              description: "Duration of the first ejection. The second lasts twice as long, and so on. Defaults to 30s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            detectors:
                              description: What counts as an outlier. Required.
                              nullable: true
                              properties:
                                failurePercentage:
                                  description: A failure rate above a fixed threshold.
                                  nullable: true
                                  properties:
                                    minimumHosts:
                                      description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestVolume:
                                      description: "Requests per interval that an endpoint needs to be considered. Defaults to 50. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    threshold:
                                      description: "The failure rate in percent. Defaults to 85. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: 502, 503 and 504 responses.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Connection failures and timeouts. Needs `splitExternalAndLocalErrors`.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: A success rate far below that of the other endpoints.
                                  nullable: true
                                  properties:
                                    minimumHosts:
                                      description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestVolume:
                                      description: "Requests per interval that an endpoint needs to be considered. Defaults to 100. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    standardDeviationFactor:
                                      description: "The distance from the mean, in standard deviations. Defaults to \"1.9\". Type: integer or string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Any 5xx response.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: "Whether no endpoint is ejected. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            healthyPanicThreshold:
                              description: "The percentage of healthy endpoints below which all endpoints get traffic. 0 disables this. Type: integer or string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            interval:
                              description: "Time between checks for outliers and for expired ejections. Defaults to 10s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxEjectionPercent:
                              description: "The share of endpoints that may be ejected. Defaults to 10, which ejects none of fewer than ten endpoints. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            splitExternalAndLocalErrors:
                              description: "Whether connection failures are counted apart from error responses. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "The settings between a sidecar and its application. Type: list of object."
                items:
                  description: The settings between a sidecar and its application.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        connectionLimits:
                          description: The limits of each proxy for each service.
                          nullable: true
                          properties:
                            maxConnectionPools:
                              description: "Connection pools. Unlimited by default. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxConnections:
                              description: "Open connections. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxPendingRequests:
                              description: "Requests that wait for a connection. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxRequests:
                              description: "Active requests. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxRetries:
                              description: "Active retries. Defaults to 1,024. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Ejection of failing endpoints.
                          nullable: true
                          properties:
                            baseEjectionTime:
                              description: "Duration of the first ejection. The second lasts twice as long, and so on. Defaults to 30s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            detectors:
                              description: What counts as an outlier. Required.
                              nullable: true
                              properties:
                                failurePercentage:
                                  description: A failure rate above a fixed threshold.
                                  nullable: true
                                  properties:
                                    minimumHosts:
                                      description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestVolume:
                                      description: "Requests per interval that an endpoint needs to be considered. Defaults to 50. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    threshold:
                                      description: "The failure rate in percent. Defaults to 85. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: 502, 503 and 504 responses.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Connection failures and timeouts. Needs `splitExternalAndLocalErrors`.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: A success rate far below that of the other endpoints.
                                  nullable: true
                                  properties:
                                    minimumHosts:
                                      description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestVolume:
                                      description: "Requests per interval that an endpoint needs to be considered. Defaults to 100. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    standardDeviationFactor:
                                      description: "The distance from the mean, in standard deviations. Defaults to \"1.9\". Type: integer or string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Any 5xx response.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: "Whether no endpoint is ejected. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            healthyPanicThreshold:
                              description: "The percentage of healthy endpoints below which all endpoints get traffic. 0 disables this. Type: integer or string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            interval:
                              description: "Time between checks for outliers and for expired ejections. Defaults to 10s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxEjectionPercent:
                              description: "The share of endpoints that may be ejected. Defaults to 10, which ejects none of fewer than ten endpoints. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            splitExternalAndLocalErrors:
                              description: "Whether connection failures are counted apart from error responses. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies to configure. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The settings for outbound traffic, by destination. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        connectionLimits:
                          description: The limits of each proxy for each service.
                          nullable: true
                          properties:
                            maxConnectionPools:
                              description: "Connection pools. Unlimited by default. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxConnections:
                              description: "Open connections. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxPendingRequests:
                              description: "Requests that wait for a connection. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxRequests:
                              description: "Active requests. Defaults to 50,000. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxRetries:
                              description: "Active retries. Defaults to 1,024. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        outlierDetection:
                          description: Ejection of failing endpoints.
                          nullable: true
                          properties:
                            baseEjectionTime:
                              description: "Duration of the first ejection. The second lasts twice as long, and so on. Defaults to 30s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            detectors:
                              description: What counts as an outlier. Required.
                              nullable: true
                              properties:
                                failurePercentage:
                                  description: A failure rate above a fixed threshold.
                                  nullable: true
                                  properties:
                                    minimumHosts:
                                      description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestVolume:
                                      description: "Requests per interval that an endpoint needs to be considered. Defaults to 50. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    threshold:
                                      description: "The failure rate in percent. Defaults to 85. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                gatewayFailures:
                                  description: 502, 503 and 504 responses.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                localOriginFailures:
                                  description: Connection failures and timeouts. Needs `splitExternalAndLocalErrors`.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                successRate:
                                  description: A success rate far below that of the other endpoints.
                                  nullable: true
                                  properties:
                                    minimumHosts:
                                      description: "Endpoints with enough requests that the service needs. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestVolume:
                                      description: "Requests per interval that an endpoint needs to be considered. Defaults to 100. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    standardDeviationFactor:
                                      description: "The distance from the mean, in standard deviations. Defaults to \"1.9\". Type: integer or string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                totalFailures:
                                  description: Any 5xx response.
                                  nullable: true
                                  properties:
                                    consecutive:
                                      description: "The number of errors that ejects the endpoint. Defaults to 5. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: "Whether no endpoint is ejected. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            healthyPanicThreshold:
                              description: "The percentage of healthy endpoints below which all endpoints get traffic. 0 disables this. Type: integer or string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            interval:
                              description: "Time between checks for outliers and for expired ejections. Defaults to 10s. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxEjectionPercent:
                              description: "The share of endpoints that may be ejected. Defaults to 10, which ejects none of fewer than ten endpoints. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            splitExternalAndLocalErrors:
                              description: "Whether connection failures are counted apart from error responses. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Mesh
    listKind: MeshList
    plural: meshes
    singular: mesh
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Mesh resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: A set of services with their own policies and certificate authority.
            properties:
              constraints:
                description: Which proxies may join the mesh. By default, all may.
                nullable: true
                properties:
                  dataplaneProxy:
                    description: Conditions on the tags of each inbound and gateway of a Dataplane.
                    nullable: true
                    properties:
                      requirements:
                        description: "A proxy must match one of these. By default, any proxy does. Type: list of object."
                        items:
                          nullable: true
                          properties:
                            tags:
                              description: "Tags that must all be present. The value `*` matches any value that is not empty. Required. Type: map of string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      restrictions:
                        description: "A proxy must match none of these. Type: list of object."
                        items:
                          nullable: true
                          properties:
                            tags:
                              description: "Tags that must all be present. The value `*` matches any value that is not empty. Required. Type: map of string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              logging:
                description: The access logs that TrafficLogs refer to.
                nullable: true
                properties:
                  backends:
                    description: "The destinations of log entries. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        conf:
                          description: "For `file`: the `path` on the proxy's host. For `tcp`: the `address`, as `HOST:PORT`. Required."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        format:
                          description: "Text with Envoy's operators and Kuma's placeholders. Defaults to Kuma's text format for the protocol. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name that a TrafficLog refers to. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "`file` or `tcp`. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  defaultBackend:
                    description: "The name of the backend for TrafficLogs that name none. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              meshServices:
                description: The use of MeshServices in place of `kuma.io/service` tags.
                nullable: true
                properties:
                  mode:
                    description: "Any mode except `Disabled`, the default, generates MeshServices. With `ReachableBackends`, sidecars reach only the service resources that they list. With `Exclusive`, service tags do not cross zones, and only those in `reachableServices` get hostnames. Type: Disabled | Everywhere | ReachableBackends | Exclusive."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              metrics:
                description: "How proxies in Kuma zones serve metrics. This field has no effect in Torii zones: use a MeshMetric to open a metrics port."
                nullable: true
                properties:
                  backends:
                    description: "The ways to serve metrics. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        conf:
                          description: The settings, such as `port` (5670 by default) and `path` (`/metrics`).
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name that `enabledBackend` refers to. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "Must be `prometheus`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  enabledBackend:
                    description: "The name of the backend in use. Without it, none is. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              mtls:
                description: Mutual TLS between proxies. Off by default.
                nullable: true
                properties:
                  backends:
                    description: "The certificate authorities, at most one. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        conf:
                          description: "For `builtin`: `caCert.RSAbits` (2048 by default, 3072 or 4096) and `caCert.expiration` (`10y` by default). For `provided`: `cert` and `key`, each with a `secret`, `inline` or `inlineString`."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        dpCert:
                          description: The certificates of proxies. By default, they are valid for 24h.
                          nullable: true
                          properties:
                            requestTimeout:
                              description: "How long a Kuma zone waits for a certificate. This field has no effect in Torii zones, which sign certificates themselves and call no other CA: remove it. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            rotation:
                              description: How long a certificate is valid. Required.
                              nullable: true
                              properties:
                                expiration:
                                  description: "The lifetime, as a number followed by `y`, `w`, `d`, `h`, `m`, `s` or `ms`. Required. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        mode:
                          description: "`STRICT`, the default, makes inbounds accept only mTLS. `PERMISSIVE` also accepts plaintext. Type: STRICT | PERMISSIVE."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name that `enabledBackend` refers to. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        rootChain:
                          description: "How a Kuma zone fetches the CA's certificates. This field has no effect in Torii zones, which sign certificates themselves and call no other CA: remove it."
                          nullable: true
                          properties:
                            requestTimeout:
                              description: "How long a Kuma zone waits for them. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "`builtin` makes Torii generate the CA. `provided` uses the one in `conf`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  enabledBackend:
                    description: "The name of the backend that signs the certificates of proxies. Without it, mTLS is off. To change it, turn mTLS off first. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  skipValidation:
                    description: "Whether the backend's type, `conf` and certificates are accepted unchecked. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              networking:
                description: Traffic that leaves the mesh.
                nullable: true
                properties:
                  outbound:
                    description: The connections that applications open.
                    nullable: true
                    properties:
                      passthrough:
                        description: "Whether applications with transparent proxying may connect to addresses that the mesh does not know. Defaults to true. Type: boolean."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              routing:
                description: How traffic crosses zones and reaches external services.
                nullable: true
                properties:
                  defaultForbidMeshExternalServiceAccess:
                    description: "Whether proxies are denied access to MeshExternalServices. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  localityAwareLoadBalancing:
                    description: "Whether proxies prefer the endpoints in their own zone. By default, each zone gets a share in proportion to its instances. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  zoneEgress:
                    description: "Whether traffic to other zones and to external services goes through a ZoneEgress. Needs mTLS. Defaults to false. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              skipCreatingInitialPolicies:
                description: "Kinds whose default policy a new mesh does not get, such as `Retry`, or `*` for all. Type: list of string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              tracing:
                description: The collectors that TrafficTraces refer to.
                nullable: true
                properties:
                  backends:
                    description: "The collectors. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        conf:
                          description: "For `zipkin`: `url` with a port, and optionally `apiVersion` (`httpJson` by default, or `httpProto`), `traceId128bit` (false) and `sharedSpanContext` (true). For `datadog`: `address`, `port`, and optionally `splitService` (false). Required."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name that a TrafficTrace refers to. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sampling:
                          description: "The share of requests to trace, from 0 to 100. Defaults to 100. Type: number."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "`zipkin` or `datadog`. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  defaultBackend:
                    description: "The name of the backend for TrafficTraces that name none. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshexternalservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshExternalService
    listKind: MeshExternalServiceList
    plural: meshexternalservices
    shortNames:
    - extsvc
    singular: meshexternalservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshExternalService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: A service outside the mesh, with its endpoints and TLS settings.
            properties:
              endpoints:
                description: "The addresses that receive the traffic. Type: list of object."
                items:
                  description: An endpoint of a MeshExternalService.
                  nullable: true
                  properties:
                    address:
                      description: "An IP address or a DNS name. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    port:
                      description: "From 1 to 65535. Type: integer."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    priority:
                      description: "From 0, the default, to 128. An endpoint gets traffic when those with lower values are unhealthy. Type: integer."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              extension:
                description: >-
                  A plugin that provides the endpoints. Torii has no such plugins. This field has
                  no effect in Torii zones, which use only spec.endpoints.
                nullable: true
                properties:
                  config:
                    description: "The plugin's configuration. Type: any."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: "Name of the plugin. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              match:
                description: How clients address the service. Required.
                nullable: true
                properties:
                  port:
                    description: "The port that clients use, from 1 to 65535. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  protocol:
                    description: "The protocol of the traffic. Defaults to `tcp`. Type: tcp | grpc | http | http2."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  type:
                    description: "Where the service's hostnames come from. Defaults to `HostnameGenerator`. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: TLS origination.
                nullable: true
                properties:
                  allowRenegotiation:
                    description: "Whether the server may renegotiate the session. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  enabled:
                    description: "Whether the proxy originates TLS. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  verification:
                    description: How the server is verified, and the client's certificate.
                    nullable: true
                    properties:
                      caCert:
                        description: The trusted CA certificates. Defaults to the trust store of the proxy's host.
                        nullable: true
                        properties:
                          inline:
                            description: "The data in base64. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inlineString:
                            description: "The data as text. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          secret:
                            description: "The name of a Secret in the same mesh. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      clientCert:
                        description: The certificate that the proxy presents. Requires `clientKey`.
                        nullable: true
                        properties:
                          inline:
                            description: "The data in base64. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inlineString:
                            description: "The data as text. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          secret:
                            description: "The name of a Secret in the same mesh. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      clientKey:
                        description: The private key of `clientCert`.
                        nullable: true
                        properties:
                          inline:
                            description: "The data in base64. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          inlineString:
                            description: "The data as text. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          secret:
                            description: "The name of a Secret in the same mesh. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      mode:
                        description: "Which checks are skipped. Defaults to `Secured`. Type: Secured | SkipSAN | SkipCA | SkipAll."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      serverName:
                        description: "The SNI, and a name that the server's certificate may have. Defaults to the address of the first endpoint. Type: string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      subjectAltNames:
                        description: "Further names that the server's certificate may have. Type: list of object."
                        items:
                          description: A DNS name or IP address that a server's certificate may have.
                          nullable: true
                          properties:
                            type:
                              description: "How the value is compared. Defaults to `Exact`. Type: Exact | Prefix."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The name, or its prefix. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  version:
                    description: The allowed protocol versions. `TLSAuto` means 1.2 for `min` and 1.3 for `max`.
                    nullable: true
                    properties:
                      max:
                        description: "The highest version. Defaults to `TLSAuto`. Type: TLSAuto | TLS10 | TLS11 | TLS12 | TLS13."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      min:
                        description: "The lowest version. Defaults to `TLSAuto`. Type: TLSAuto | TLS10 | TLS11 | TLS12 | TLS13."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshfaultinjections.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshFaultInjection
    listKind: MeshFaultInjectionList
    plural: meshfaultinjections
    shortNames:
    - mfi
    singular: meshfaultinjection
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshFaultInjection resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Injects faults into HTTP requests, to test how applications handle them.
            properties:
              from:
                description: "The faults of inbounds, by the tags of the client. The last item that matches applies. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        http:
                          description: "The faults, which apply in order. An empty list turns off those of a less specific policy. Type: list of object."
                          items:
                            description: Faults that each affect their own share of the requests.
                            nullable: true
                            properties:
                              abort:
                                description: Responds without forwarding the request.
                                nullable: true
                                properties:
                                  httpStatus:
                                    description: "The status, from 200 to 599. Type: integer."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Delays the request.
                                nullable: true
                                properties:
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The length of the delay. Type: duration."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Slows down the response.
                                nullable: true
                                properties:
                                  limit:
                                    description: "An integer followed by kbps, Mbps or Gbps, such as `50Mbps`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. This field matches no client, because certificates have tags and not labels: use MeshSubset with tags. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. This field has no effect, because a client is matched by its kuma.io/service tag: put that tag's value in name. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. This field has no effect, because a client is matched by its kuma.io/service tag: put that tag's value in name. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "The faults of inbounds, by the SPIFFE ID of the client. Every entry that matches applies. Type: list of object."
                items:
                  description: The configuration for inbound traffic.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        http:
                          description: "The faults, which apply in order. An empty list turns off those of a less specific policy. Type: list of object."
                          items:
                            description: Faults that each affect their own share of the requests.
                            nullable: true
                            properties:
                              abort:
                                description: Responds without forwarding the request.
                                nullable: true
                                properties:
                                  httpStatus:
                                    description: "The status, from 200 to 599. Type: integer."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Delays the request.
                                nullable: true
                                properties:
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The length of the delay. Type: duration."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Slows down the response.
                                nullable: true
                                properties:
                                  limit:
                                    description: "An integer followed by kbps, Mbps or Gbps, such as `50Mbps`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: "The clients, any of which may match. Defaults to all. Type: list of object."
                      items:
                        description: Conditions on an inbound connection, all of which must hold.
                        nullable: true
                        properties:
                          sni:
                            description: "The server name that the client requested. This field is not supported in Torii zones, so the entry matches no client: use spiffeID without sni."
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A DNS name. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The identity of the client.
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: Exact | Prefix."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The inbounds or gateway listeners. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The faults of builtin gateways, for destinations of kind Mesh. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        http:
                          description: "The faults, which apply in order. An empty list turns off those of a less specific policy. Type: list of object."
                          items:
                            description: Faults that each affect their own share of the requests.
                            nullable: true
                            properties:
                              abort:
                                description: Responds without forwarding the request.
                                nullable: true
                                properties:
                                  httpStatus:
                                    description: "The status, from 200 to 599. Type: integer."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              delay:
                                description: Delays the request.
                                nullable: true
                                properties:
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The length of the delay. Type: duration."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              responseBandwidth:
                                description: Slows down the response.
                                nullable: true
                                properties:
                                  limit:
                                    description: "An integer followed by kbps, Mbps or Gbps, such as `50Mbps`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  percentage:
                                    description: "The share of requests, from 0 to 100. Type: integer or string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgatewayinstances.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshGatewayInstance
    listKind: MeshGatewayInstanceList
    plural: meshgatewayinstances
    shortNames:
    - mgi
    singular: meshgatewayinstance
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.gateway
      name: Gateway
      type: string
    - jsonPath: .status.address
      name: Address
      type: string
    - jsonPath: .status.serving
      name: Serving
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshGatewayInstance manages a Deployment and a Service that serve a MeshGateway.
        properties:
          spec:
            description: Desired pods and Service of an instance.
            properties:
              loadBalancerDelaySeconds:
                description: "Seconds that the load balancer needs to notice that a node has gained or lost a gateway pod: the interval of its health checks times their threshold. Pods stop and are replaced that much more slowly. Defaults to 20. Not used with the Service type `ClusterIP`."
                format: int32
                maximum: 3600.0
                minimum: 0.0
                type: integer
              podTemplate:
                description: Additional settings for the gateway pods.
                properties:
                  metadata:
                    description: Additional annotations and labels.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels to add.
                        type: object
                    type: object
                  spec:
                    description: Fields of the pod's spec.
                    properties:
                      affinity:
                        description: Node and pod affinity, as in a pod's spec.
                        properties:
                          nodeAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      container:
                        description: Additional container settings.
                        properties:
                          securityContext:
                            description: Security context of the container.
                            properties:
                              readOnlyRootFilesystem:
                                description: Whether the root filesystem is read-only. Defaults to true.
                                type: boolean
                            type: object
                        type: object
                      imagePullSecrets:
                        description: Image pull Secrets, in addition to those that all proxies use.
                        items:
                          properties:
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      nodeSelector:
                        additionalProperties:
                          type: string
                        description: Labels that a node must have to run the pods.
                        type: object
                      priorityClassName:
                        description: PriorityClass of the pods.
                        type: string
                      runtimeClassName:
                        description: RuntimeClass of the pods.
                        type: string
                      schedulerName:
                        description: Scheduler of the pods.
                        type: string
                      securityContext:
                        description: Security context of the pod.
                        properties:
                          fsGroup:
                            description: ID of the group that owns the pod's volumes.
                            format: int64
                            type: integer
                        type: object
                      serviceAccountName:
                        description: ServiceAccount of the pods. Its token is not mounted.
                        type: string
                      tolerations:
                        description: Tolerations, as in a pod's spec.
                        items:
                          properties:
                            effect:
                              type: string
                            key:
                              type: string
                            operator:
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        description: "Topology spread constraints, as in a pod's spec. The pods of a MeshGatewayInstance have the label `app: NAME`, and those of a Gateway `gateway.networking.k8s.io/gateway-name: NAME`."
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              type: integer
                            minDomains:
                              format: int32
                              type: integer
                            nodeAffinityPolicy:
                              type: string
                            nodeTaintsPolicy:
                              type: string
                            topologyKey:
                              type: string
                            whenUnsatisfiable:
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                    type: object
                type: object
              replicas:
                description: >-
                  Number of gateway pods. If unset, one pod runs unless an autoscaler changes the
                  count.
                format: int32
                minimum: 1.0
                type: integer
              resources:
                description: Resource requests and limits of the gateway container. Replaces the defaults.
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          type: string
                        request:
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  limits:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    additionalProperties:
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    type: object
                type: object
              serviceTemplate:
                description: Additional settings for the Service.
                properties:
                  metadata:
                    description: Additional annotations and labels.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations to add.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels to add.
                        type: object
                    type: object
                  spec:
                    description: Fields of the Service's spec.
                    properties:
                      allocateLoadBalancerNodePorts:
                        description: Whether a `LoadBalancer` Service gets node ports.
                        type: boolean
                      externalTrafficPolicy:
                        description: >-
                          Requires the type `LoadBalancer` or `NodePort`. Defaults to `Local`, which
                          preserves client addresses. With `Cluster`, address rules and limits see the address
                          of a node instead.
                        enum:
                        - Cluster
                        - Local
                        type: string
                      internalTrafficPolicy:
                        description: "`Local` sends traffic from inside the cluster only to pods on the client's node."
                        enum:
                        - Cluster
                        - Local
                        type: string
                      ipFamilyPolicy:
                        description: >-
                          IP families of the Service. If unset, the field is left to Kubernetes or
                          another manager.
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
                        type: string
                      loadBalancerClass:
                        description: >-
                          Load balancer implementation. Kubernetes does not allow changing it on an
                          existing Service.
                        type: string
                      loadBalancerIP:
                        description: Address to request from the load balancer.
                        type: string
                      loadBalancerSourceRanges:
                        description: CIDRs of the clients that the load balancer accepts.
                        items:
                          type: string
                        type: array
                      sessionAffinity:
                        description: "`ClientIP` sends all connections of a client to one pod."
                        enum:
                        - None
                        - ClientIP
                        type: string
                    type: object
                type: object
              serviceType:
                default: LoadBalancer
                description: Type of the Service that exposes the gateway pods.
                enum:
                - LoadBalancer
                - ClusterIP
                - NodePort
                type: string
              tags:
                additionalProperties:
                  type: string
                description: >-
                  Tags of the gateway proxies, which a MeshGateway uses to select them.
                  `kuma.io/service` defaults to `NAME_NAMESPACE_svc`.
                type: object
            type: object
          status:
            description: Observed state of an instance.
            properties:
              address:
                description: Address at which clients reach the gateway.
                type: string
              conditions:
                description: Whether the instance is ready, and why not.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              gateway:
                description: Name of the MeshGateway that this instance serves.
                type: string
              loadBalancer:
                description: Load balancer status, copied from the Service.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                description: Current number of pods.
                format: int32
                type: integer
              selector:
                description: Label selector of the pods, used by autoscalers.
                type: string
              serving:
                description: Number of ready pods out of the desired number, e.g. `2/3`.
                type: string
            type: object
        type: object
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgatewayroutes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshGatewayRoute
    listKind: MeshGatewayRouteList
    plural: meshgatewayroutes
    shortNames:
    - mgr
    - route
    singular: meshgatewayroute
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshGatewayRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: Routes the requests or connections that the listeners of a MeshGateway accept.
            properties:
              conf:
                description: The rules, for one protocol. Required.
                nullable: true
                properties:
                  http:
                    description: Routes the requests of `HTTP` and `HTTPS` listeners. Alternative to `tcp`.
                    nullable: true
                    properties:
                      hostnames:
                        description: "The hosts that the rules apply to. May start with `*.`. Defaults to those of the listener. Type: list of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      rules:
                        description: "The rules. Exact paths are tried first, then prefixes, then regular expressions, each longest first. Required. Type: list of object."
                        items:
                          nullable: true
                          properties:
                            backends:
                              description: "Share the requests by weight. Required unless the rule redirects. Type: list of object."
                              items:
                                nullable: true
                                properties:
                                  destination:
                                    description: "The tags of the endpoints, including `kuma.io/service`. Required. Type: map of string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  weight:
                                    description: "The share of the traffic, relative to the other backends. Defaults to 0, which gets none. If no backend has a weight, all get equal shares. Type: integer."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            filters:
                              description: "Changes to the request and the response. Type: list of object."
                              items:
                                nullable: true
                                properties:
                                  mirror:
                                    description: >-
                                      Sends copies of requests to another service, and discards its responses.
                                      Alternative to `requestHeader`, `redirect`, `rewrite`, `responseHeader`.
                                    nullable: true
                                    properties:
                                      backend:
                                        description: Where the copies go. Required.
                                        nullable: true
                                        properties:
                                          destination:
                                            description: "The tags of the endpoints, including `kuma.io/service`. Required. Type: map of string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          weight:
                                            description: "The share of the traffic, relative to the other backends. Defaults to 0, which gets none. If no backend has a weight, all get equal shares. This field has no effect, because a mirror has one backend: set its percentage instead. Type: integer."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      percentage:
                                        description: "The share of requests, from 0 to 100. Required. Type: number."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  redirect:
                                    description: >-
                                      Responds with a redirect. The rule can then have no backend and no other
                                      filter. Alternative to `requestHeader`, `mirror`, `rewrite`, `responseHeader`.
                                    nullable: true
                                    properties:
                                      hostname:
                                        description: "The new host. Defaults to that of the request. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      path:
                                        description: The change to the path. By default, the path is kept.
                                        nullable: true
                                        properties:
                                          hostToBackendHostname:
                                            description: "Whether the Host header becomes the hostname of the endpoint. Not allowed in a redirect. Defaults to false. Type: boolean."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          replaceFull:
                                            description: "The new path. Alternative to `replacePrefixMatch`. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          replacePrefixMatch:
                                            description: "Replaces the matched prefix. The rule needs a `PREFIX` match. Alternative to `replaceFull`. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      port:
                                        description: "The new port. Defaults to the port that the client used, or to the standard port if the scheme changes. Type: integer."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      scheme:
                                        description: "`http` or `https`. Defaults to that of the request. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      statusCode:
                                        description: "301, 302, 303, 307 or 308. Required. Type: integer."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  requestHeader:
                                    description: >-
                                      Edits the headers of the request. Alternative to `mirror`, `redirect`,
                                      `rewrite`, `responseHeader`.
                                    nullable: true
                                    properties:
                                      add:
                                        description: "Headers that are added to existing values. Type: list of object."
                                        items:
                                          nullable: true
                                          properties:
                                            name:
                                              description: "The name of the header. Required. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "The value. A request header needs one. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      remove:
                                        description: "Names of the headers to remove. Type: list of string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      set:
                                        description: "Headers that replace existing values. Type: list of object."
                                        items:
                                          nullable: true
                                          properties:
                                            name:
                                              description: "The name of the header. Required. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "The value. A request header needs one. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  responseHeader:
                                    description: >-
                                      Edits the headers of the response. Alternative to `requestHeader`, `mirror`,
                                      `redirect`, `rewrite`.
                                    nullable: true
                                    properties:
                                      add:
                                        description: "Headers that are added to existing values. Type: list of object."
                                        items:
                                          nullable: true
                                          properties:
                                            name:
                                              description: "The name of the header. Required. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "The value. A request header needs one. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      remove:
                                        description: "Names of the headers to remove. Type: list of string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      set:
                                        description: "Headers that replace existing values. Type: list of object."
                                        items:
                                          nullable: true
                                          properties:
                                            name:
                                              description: "The name of the header. Required. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            value:
                                              description: "The value. A request header needs one. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  rewrite:
                                    description: >-
                                      Changes the path or host of the forwarded request. Alternative to
                                      `requestHeader`, `mirror`, `redirect`, `responseHeader`.
                                    nullable: true
                                    properties:
                                      hostToBackendHostname:
                                        description: "Whether the Host header becomes the hostname of the endpoint. Not allowed in a redirect. Defaults to false. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      replaceFull:
                                        description: "The new path. Alternative to `replacePrefixMatch`. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      replacePrefixMatch:
                                        description: "Replaces the matched prefix. The rule needs a `PREFIX` match. Alternative to `replaceFull`. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            matches:
                              description: "A request must meet all conditions of one entry. Required. Type: list of object."
                              items:
                                nullable: true
                                properties:
                                  headers:
                                    description: "Conditions on headers. Type: list of object."
                                    items:
                                      nullable: true
                                      properties:
                                        match:
                                          description: "How the header is compared. Defaults to `EXACT`. Type: EXACT | REGEX | ABSENT | PRESENT."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        name:
                                          description: "The name of the header. Required. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        value:
                                          description: "The text or an RE2 expression. Not allowed with `ABSENT` and `PRESENT`. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  method:
                                    description: "The method of the request. Defaults to any method. Type: NONE | CONNECT | DELETE | GET | HEAD | OPTIONS | PATCH | POST | PUT | TRACE."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: A condition on the path. Defaults to any path.
                                    nullable: true
                                    properties:
                                      match:
                                        description: "How the path is compared. `PREFIX` compares whole segments, so `/a` matches `/a/b` but not `/ab`. Defaults to `EXACT`. Type: EXACT | PREFIX | REGEX."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "An absolute path, or an RE2 expression that matches the whole path. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  queryParameters:
                                    description: "Conditions on query parameters. Type: list of object."
                                    items:
                                      nullable: true
                                      properties:
                                        match:
                                          description: "How the parameter is compared. Defaults to `EXACT`. Type: EXACT | REGEX."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        name:
                                          description: "The name of the parameter. Required. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        value:
                                          description: "The text or an RE2 expression. Required. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  tcp:
                    description: Routes the connections of `TCP` and `TLS` listeners. Alternative to `http`.
                    nullable: true
                    properties:
                      rules:
                        description: "The rules, at least one. Required. Type: list of object."
                        items:
                          nullable: true
                          properties:
                            backends:
                              description: "Share the connections by weight. Required. Type: list of object."
                              items:
                                nullable: true
                                properties:
                                  destination:
                                    description: "The tags of the endpoints, including `kuma.io/service`. Required. Type: map of string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  weight:
                                    description: "The share of the traffic, relative to the other backends. Defaults to 0, which gets none. If no backend has a weight, all get equal shares. Type: integer."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              selectors:
                description: "The listeners to attach to, by the combined tags of the Dataplane, the MeshGateway and the listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgateways.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshGateway
    listKind: MeshGatewayList
    plural: meshgateways
    shortNames:
    - mgw
    singular: meshgateway
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshGateway resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: The listeners of the builtin gateways that it selects.
            properties:
              conf:
                description: What the gateways serve. Required.
                nullable: true
                properties:
                  listeners:
                    description: "The ports and hostnames to serve, at least one. Required. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        crossMesh:
                          description: "Whether the listener serves the proxies of other meshes, over mTLS. Needs the protocol `HTTP`. Defaults to false. Type: boolean."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        hostname:
                          description: "A hostname or `*.DOMAIN`. Defaults to any. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        port:
                          description: "From 1 to 65535. Listeners can share a port if they have the same protocol and different hostnames. Required. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        protocol:
                          description: "What clients speak. `NONE` is not allowed. Required. Type: NONE | TCP | TLS | HTTP | HTTPS."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        resources:
                          description: Limits of the listener.
                          nullable: true
                          properties:
                            connectionLimit:
                              description: "The maximum number of client connections to the port, per proxy. Listeners on one port cannot have different limits. By default, only the proxy's total of 50,000 applies. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Further tags by which routes and policies select this listener. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tls:
                          description: Required for `HTTPS` and `TLS`.
                          nullable: true
                          properties:
                            certificates:
                              description: "For `TERMINATE`: one certificate, or one RSA and one ECDSA certificate. Each is PEM text with the chain and its private key. Type: list of object."
                              items:
                                nullable: true
                                properties:
                                  file:
                                    description: "A path on the host of a Kuma control plane. Torii rejects it. Alternative to `secret`, `inline`, `inlineString`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  inline:
                                    description: "The data in Base64. Alternative to `secret`, `file`, `inlineString`. Type: Base64 string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  inlineString:
                                    description: "The data as text. Alternative to `secret`, `file`, `inline`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  secret:
                                    description: "The name of a Secret in the same mesh. Alternative to `file`, `inline`, `inlineString`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            mode:
                              description: "`TERMINATE` decrypts the traffic. `PASSTHROUGH` forwards it encrypted, and needs the protocol `TLS`. Required unless the listener has `crossMesh`. Type: NONE | TERMINATE | PASSTHROUGH."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            options:
                              description: Has no settings.
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              selectors:
                description: "The builtin gateways to configure, by the gateway tags of their Dataplanes. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              tags:
                description: "Further tags by which routes and policies select all of the listeners. Type: map of string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshhealthchecks.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshHealthCheck
    listKind: MeshHealthCheckList
    plural: meshhealthchecks
    shortNames:
    - mhc
    singular: meshhealthcheck
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshHealthCheck resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Active health checks, which each client proxy sends to each endpoint.
            properties:
              targetRef:
                description: The proxies that send the checks. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The checks by destination. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        alwaysLogHealthCheckFailures:
                          description: "Whether every failure is logged, not only the first. Type: boolean."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        eventLogPath:
                          description: "The absolute path of a file that receives health check events. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        failTrafficOnPanic:
                          description: "Whether requests fail below that threshold instead. Type: boolean."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        grpc:
                          description: The check of gRPC services.
                          nullable: true
                          properties:
                            authority:
                              description: "The `:authority` header. Defaults to the name of the Envoy cluster. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: "Whether the check is off. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            serviceName:
                              description: "The service to ask about. Defaults to the whole server. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        healthyPanicThreshold:
                          description: "The percentage of healthy endpoints below which all endpoints get traffic. Deprecated: set it in a MeshCircuitBreaker. Type: integer or string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        healthyThreshold:
                          description: "Passed checks that make it healthy again. Defaults to 1. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: The check of HTTP services.
                          nullable: true
                          properties:
                            disabled:
                              description: "Whether the check is off. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            expectedStatuses:
                              description: "The statuses of a healthy endpoint. Defaults to 200. Type: list of integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            path:
                              description: "The path of the request. Defaults to `/`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestHeadersToAdd:
                              description: The headers of the request.
                              nullable: true
                              properties:
                                add:
                                  description: "Headers that are appended, at most 16. Type: list of object."
                                  items:
                                    description: A header of a health check.
                                    nullable: true
                                    properties:
                                      name:
                                        description: "The name, in lowercase. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "The value. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                set:
                                  description: "Headers that replace existing ones, at most 16. Type: list of object."
                                  items:
                                    description: A header of a health check.
                                    nullable: true
                                    properties:
                                      name:
                                        description: "The name, in lowercase. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "The value. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        initialJitter:
                          description: "Maximum random delay of the first check. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        interval:
                          description: "Time between checks. Defaults to 1m. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        intervalJitter:
                          description: "Maximum random addition to each interval. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        intervalJitterPercent:
                          description: "A further random addition, in percent of the interval. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        noTrafficInterval:
                          description: "Time between checks until the service has had traffic. Defaults to 1m. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        reuseConnection:
                          description: "Whether checks share a connection. Defaults to true. Type: boolean."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tcp:
                          description: The check of TCP services, and of others whose own check is disabled.
                          nullable: true
                          properties:
                            disabled:
                              description: "Whether the check is off. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            receive:
                              description: "The texts to expect, in this order. Type: list of string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            send:
                              description: "The text to send. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        timeout:
                          description: "Timeout of a check. Defaults to 15s. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        unhealthyThreshold:
                          description: "Failed checks that make an endpoint unhealthy. Defaults to 5. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshhttproutes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshHTTPRoute
    listKind: MeshHTTPRouteList
    plural: meshhttproutes
    shortNames:
    - mhttpr
    singular: meshhttproute
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshHTTPRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Routes the HTTP requests of builtin gateways or sidecars.
            properties:
              targetRef:
                description: >-
                  The gateway listeners or sidecars that get the rules. Defaults to the whole
                  mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The rules, by destination or hostname. Type: list of object."
                items:
                  description: The rules for one destination.
                  nullable: true
                  properties:
                    hostnames:
                      description: "For a gateway, the hosts that the rules apply to. May start with `*.`. Defaults to all. Type: list of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    rules:
                      description: "The rules. The one with the most specific match handles a request. Type: list of object."
                      items:
                        description: The handling of the requests that satisfy any of the matches.
                        nullable: true
                        properties:
                          default:
                            description: The filters and backends.
                            nullable: true
                            properties:
                              backendRefs:
                                description: "The destinations. On a sidecar, defaults to the service that the application called. Type: list of object."
                                items:
                                  description: A destination of a route (targetref §3.6).
                                  nullable: true
                                  properties:
                                    kind:
                                      description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    labels:
                                      description: "Labels that the targets must have, instead of a name. Type: map of string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    mesh:
                                      description: "Reserved. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: "The name of the target. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespace:
                                      description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    port:
                                      description: "The port of a MeshService or MeshMultiZoneService. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    proxyTypes:
                                      description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    sectionName:
                                      description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    tags:
                                      description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    weight:
                                      description: "The share of the traffic, relative to the other backends. Defaults to 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              filters:
                                description: "Changes to the request and the response. Type: list of object."
                                items:
                                  description: A change to a request or its response. Only the field that `type` names is used.
                                  nullable: true
                                  properties:
                                    requestHeaderModifier:
                                      description: Edits the headers of the request.
                                      nullable: true
                                      properties:
                                        add:
                                          description: "Headers that are added to existing values. Type: list of object."
                                          items:
                                            description: A header to set or add.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        remove:
                                          description: "Names of the headers to remove. Type: list of string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        set:
                                          description: "Headers that replace existing values. Type: list of object."
                                          items:
                                            description: A header to set or add.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestMirror:
                                      description: Sends copies of requests to another service.
                                      nullable: true
                                      properties:
                                        backendRef:
                                          description: A MeshService or MeshServiceSubset.
                                          nullable: true
                                          properties:
                                            kind:
                                              description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            labels:
                                              description: "Labels that the targets must have, instead of a name. Type: map of string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            mesh:
                                              description: "Reserved. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            name:
                                              description: "The name of the target. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            namespace:
                                              description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            port:
                                              description: "The port of a MeshService or MeshMultiZoneService. Type: integer."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            proxyTypes:
                                              description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            sectionName:
                                              description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            tags:
                                              description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            weight:
                                              description: "The share of the traffic, relative to the other backends. Defaults to 1. This field has no effect, because a mirror has one backend: set its percentage instead. Type: integer."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        percentage:
                                          description: "The share of requests, from 0 to 100. Quote a fraction. Defaults to 100. Type: integer or string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    requestRedirect:
                                      description: Responds with a redirect.
                                      nullable: true
                                      properties:
                                        hostname:
                                          description: "A lowercase DNS name. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        path:
                                          description: The change to the path.
                                          nullable: true
                                          properties:
                                            replaceFullPath:
                                              description: "The new path. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            replacePrefixMatch:
                                              description: "Replaces the matched prefix. All matches of the rule must be of type PathPrefix. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            type:
                                              description: "Which of the other fields is used. Type: ReplaceFullPath | ReplacePrefixMatch."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        port:
                                          description: "From 1 to 65535. On a gateway, defaults to the listener's port unless the scheme changes. Type: integer."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        scheme:
                                          description: "`http` or `https`. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        statusCode:
                                          description: "301, 302, 303, 307 or 308. Defaults to 302. Type: integer."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    responseHeaderModifier:
                                      description: Edits the headers of the response.
                                      nullable: true
                                      properties:
                                        add:
                                          description: "Headers that are added to existing values. Type: list of object."
                                          items:
                                            description: A header to set or add.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        remove:
                                          description: "Names of the headers to remove. Type: list of string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        set:
                                          description: "Headers that replace existing values. Type: list of object."
                                          items:
                                            description: A header to set or add.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    type:
                                      description: "The kind of filter. Type: RequestHeaderModifier | ResponseHeaderModifier | RequestRedirect | URLRewrite | RequestMirror."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    urlRewrite:
                                      description: Changes the host or path of the forwarded request.
                                      nullable: true
                                      properties:
                                        hostToBackendHostname:
                                          description: "Sets the Host header to the hostname of the endpoint. Only for gateways. Type: boolean."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        hostname:
                                          description: "The new Host header, a lowercase DNS name. Type: string."
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        path:
                                          description: The change to the path.
                                          nullable: true
                                          properties:
                                            replaceFullPath:
                                              description: "The new path. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            replacePrefixMatch:
                                              description: "Replaces the matched prefix. All matches of the rule must be of type PathPrefix. Type: string."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                            type:
                                              description: "Which of the other fields is used. Type: ReplaceFullPath | ReplacePrefixMatch."
                                              nullable: true
                                              x-kubernetes-preserve-unknown-fields: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          matches:
                            description: "At least one. Rules of different routes with equal matches are merged. Type: list of object."
                            items:
                              description: Conditions on a request, all of which must hold.
                              nullable: true
                              properties:
                                headers:
                                  description: "Conditions on headers. Type: list of object."
                                  items:
                                    description: A condition on a header.
                                    nullable: true
                                    properties:
                                      name:
                                        description: "The name of the header, in lowercase. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "How the value is compared. Defaults to `Exact`. Type: Exact | Present | RegularExpression | Absent | Prefix."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "The text or an RE2 expression. Not allowed with Present and Absent. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                method:
                                  description: "Defaults to any method. Type: CONNECT | DELETE | GET | HEAD | OPTIONS | PATCH | POST | PUT | TRACE."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                path:
                                  description: Defaults to any path.
                                  nullable: true
                                  properties:
                                    type:
                                      description: "How the value is compared. Type: Exact | PathPrefix | RegularExpression."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    value:
                                      description: "An absolute path or an RE2 expression. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                queryParams:
                                  description: "Conditions on query parameters. Type: list of object."
                                  items:
                                    description: A condition on a query parameter.
                                    nullable: true
                                    properties:
                                      name:
                                        description: "The name of the parameter. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "How the value is compared. Type: Exact | RegularExpression."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "The text or an RE2 expression. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: Mesh for a gateway. For sidecars, the service that the application calls.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshidentities.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshIdentity
    listKind: MeshIdentityList
    plural: meshidentities
    shortNames:
    - mid
    singular: meshidentity
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshIdentity resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: How Kuma zones issue the identities of proxies. Torii only stores and syncs it.
            properties:
              provider:
                description: The issuer of the certificates.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: The Dataplanes that get the identity.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              spiffeID:
                description: The templates of the SPIFFE ID.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshloadbalancingstrategies.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshLoadBalancingStrategy
    listKind: MeshLoadBalancingStrategyList
    plural: meshloadbalancingstrategies
    shortNames:
    - mlbs
    singular: meshloadbalancingstrategy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          MeshLoadBalancingStrategy resource of the Torii control plane, compatible with
          Kuma.
        properties:
          spec:
            description: How a proxy chooses between the endpoints of a service.
            properties:
              targetRef:
                description: The proxies to configure. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The strategy by destination. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        hashPolicies:
                          description: "The parts of a request that `RingHash` and `Maglev` hash. Type: list of object."
                          items:
                            description: A part of a request that is hashed.
                            nullable: true
                            properties:
                              connection:
                                description: The properties of the connection to hash.
                                nullable: true
                                properties:
                                  sourceIP:
                                    description: "Whether the client's IP address is hashed. Type: boolean."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              cookie:
                                description: The cookie to hash.
                                nullable: true
                                properties:
                                  name:
                                    description: "Its name. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "The absolute path of a created cookie. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  ttl:
                                    description: "If set, the proxy creates a missing cookie with this lifetime. `0s` creates a session cookie. Type: duration."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              filterState:
                                description: The object in Envoy's filter state to hash.
                                nullable: true
                                properties:
                                  key:
                                    description: "Its key. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              header:
                                description: The header to hash.
                                nullable: true
                                properties:
                                  name:
                                    description: "Its name. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              queryParameter:
                                description: The query parameter to hash.
                                nullable: true
                                properties:
                                  name:
                                    description: "Its name. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              terminal:
                                description: "Whether later entries are skipped if the request has this part. Type: boolean."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              type:
                                description: "Which of the other fields applies. Type: Header | Cookie | Connection | SourceIP | QueryParameter | FilterState."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        loadBalancer:
                          description: The algorithm. Defaults to round robin.
                          nullable: true
                          properties:
                            leastRequest:
                              description: The settings of `LeastRequest`.
                              nullable: true
                              properties:
                                activeRequestBias:
                                  description: "How much active requests reduce an endpoint's weight if the weights differ. Defaults to 1. Type: integer or string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                choiceCount:
                                  description: "The number of endpoints to compare, at least 2. Defaults to 2. Type: integer."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            maglev:
                              description: The settings of `Maglev`.
                              nullable: true
                              properties:
                                hashPolicies:
                                  description: "Deprecated: use `hashPolicies` next to `loadBalancer`. Type: list of object."
                                  items:
                                    description: A part of a request that is hashed.
                                    nullable: true
                                    properties:
                                      connection:
                                        description: The properties of the connection to hash.
                                        nullable: true
                                        properties:
                                          sourceIP:
                                            description: "Whether the client's IP address is hashed. Type: boolean."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      cookie:
                                        description: The cookie to hash.
                                        nullable: true
                                        properties:
                                          name:
                                            description: "Its name. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          path:
                                            description: "The absolute path of a created cookie. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          ttl:
                                            description: "If set, the proxy creates a missing cookie with this lifetime. `0s` creates a session cookie. Type: duration."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      filterState:
                                        description: The object in Envoy's filter state to hash.
                                        nullable: true
                                        properties:
                                          key:
                                            description: "Its key. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      header:
                                        description: The header to hash.
                                        nullable: true
                                        properties:
                                          name:
                                            description: "Its name. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      queryParameter:
                                        description: The query parameter to hash.
                                        nullable: true
                                        properties:
                                          name:
                                            description: "Its name. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      terminal:
                                        description: "Whether later entries are skipped if the request has this part. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of the other fields applies. Type: Header | Cookie | Connection | SourceIP | QueryParameter | FilterState."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                tableSize:
                                  description: "A prime number up to 5,000,011. Defaults to 65,537. Type: integer."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            random:
                              description: Has no settings.
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            ringHash:
                              description: The settings of `RingHash`.
                              nullable: true
                              properties:
                                hashFunction:
                                  description: "Defaults to `XXHash`. Type: XXHash | MurmurHash2."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                hashPolicies:
                                  description: "Deprecated: use `hashPolicies` next to `loadBalancer`. Type: list of object."
                                  items:
                                    description: A part of a request that is hashed.
                                    nullable: true
                                    properties:
                                      connection:
                                        description: The properties of the connection to hash.
                                        nullable: true
                                        properties:
                                          sourceIP:
                                            description: "Whether the client's IP address is hashed. Type: boolean."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      cookie:
                                        description: The cookie to hash.
                                        nullable: true
                                        properties:
                                          name:
                                            description: "Its name. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          path:
                                            description: "The absolute path of a created cookie. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          ttl:
                                            description: "If set, the proxy creates a missing cookie with this lifetime. `0s` creates a session cookie. Type: duration."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      filterState:
                                        description: The object in Envoy's filter state to hash.
                                        nullable: true
                                        properties:
                                          key:
                                            description: "Its key. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      header:
                                        description: The header to hash.
                                        nullable: true
                                        properties:
                                          name:
                                            description: "Its name. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      queryParameter:
                                        description: The query parameter to hash.
                                        nullable: true
                                        properties:
                                          name:
                                            description: "Its name. Type: string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      terminal:
                                        description: "Whether later entries are skipped if the request has this part. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      type:
                                        description: "Which of the other fields applies. Type: Header | Cookie | Connection | SourceIP | QueryParameter | FilterState."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                maxRingSize:
                                  description: "From 1 to 8,000,000. Type: integer."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                minRingSize:
                                  description: "From 1 to 8,000,000. Defaults to 1,024. Type: integer."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            roundRobin:
                              description: Has no settings.
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            type:
                              description: "The algorithm. Type: RoundRobin | LeastRequest | RingHash | Random | Maglev."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        localityAwareness:
                          description: Which endpoints are preferred. By default, those in the proxy's zone.
                          nullable: true
                          properties:
                            crossZone:
                              description: The use of other zones.
                              nullable: true
                              properties:
                                failover:
                                  description: "The zones to use, in order of preference. Type: list of object."
                                  items:
                                    description: Zones of equal preference.
                                    nullable: true
                                    properties:
                                      from:
                                        description: The zones whose proxies use this rule. Defaults to all.
                                        nullable: true
                                        properties:
                                          zones:
                                            description: "The names of the zones. Type: list of string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      to:
                                        description: The zones that get the traffic.
                                        nullable: true
                                        properties:
                                          type:
                                            description: "How `zones` is read. Type: None | Only | Any | AnyExcept."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          zones:
                                            description: "The names for `Only` and `AnyExcept`. Type: list of string."
                                            nullable: true
                                            x-kubernetes-preserve-unknown-fields: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                failoverThreshold:
                                  description: When traffic starts to move.
                                  nullable: true
                                  properties:
                                    percentage:
                                      description: "The share of healthy endpoints below which it does. Defaults to 50. Type: integer or string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            disabled:
                              description: "Whether all zones share the traffic. Ignored with `localZone` or `crossZone`. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            localZone:
                              description: Preferences within the proxy's zone.
                              nullable: true
                              properties:
                                affinityTags:
                                  description: "Endpoints that have the proxy's value of one of these tags get more traffic. The first tag that matches counts. Type: list of object."
                                  items:
                                    description: A tag that preferred endpoints share with the proxy.
                                    nullable: true
                                    properties:
                                      key:
                                        description: "The name of the tag. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      weight:
                                        description: "The share of these endpoints, relative to a weight of 1 for the endpoints that match no tag. Defaults to 9 for the last tag, 90 for the one before it, and so on. Type: integer."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshmetrics.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshMetric
    listKind: MeshMetricList
    plural: meshmetrics
    shortNames:
    - mm
    singular: meshmetric
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshMetric resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: The metrics of proxies.
            properties:
              default:
                description: The configuration.
                nullable: true
                properties:
                  applications:
                    description: "Applications whose metrics a proxy in a Kuma zone includes. This field has no effect in Torii zones, whose proxies serve only their own statistics: scrape the application directly. Type: list of object."
                    items:
                      description: An application that serves metrics.
                      nullable: true
                      properties:
                        address:
                          description: "Its address. Defaults to that of the proxy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the application. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        path:
                          description: "The path of its metrics. Defaults to `/metrics`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        port:
                          description: "Its port. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  backends:
                    description: "Where the metrics go. Type: list of object."
                    items:
                      description: A destination of metrics.
                      nullable: true
                      properties:
                        openTelemetry:
                          description: "A collector that proxies in Kuma zones push to. This field has no effect in Torii zones: add a Prometheus backend, and scrape it with the collector's Prometheus receiver."
                          nullable: true
                          properties:
                            backendRef:
                              description: A MeshOpenTelemetryBackend.
                              nullable: true
                              properties:
                                kind:
                                  description: "The kind of the resource. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                labels:
                                  description: "Labels that the resource must have, such as `kuma.io/display-name`. The oldest match is used. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            endpoint:
                              description: "`HOST:PORT` of a collector that accepts gRPC. The port defaults to 4317. Deprecated in favor of `backendRef`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            refreshInterval:
                              description: "The time between pushes. Defaults to 1m. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        prometheus:
                          description: A port for Prometheus to scrape.
                          nullable: true
                          properties:
                            clientId:
                              description: "Distinguishes several Prometheus servers. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            path:
                              description: "The path of the metrics. Defaults to `/metrics`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            port:
                              description: "The port on the proxy's address. Defaults to 5670. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            tls:
                              description: The use of TLS. Defaults to none.
                              nullable: true
                              properties:
                                mode:
                                  description: "Where the certificate comes from. Defaults to `Disabled`. Type: Disabled | ProvidedTLS | ActiveMTLSBackend."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "Which of the other fields applies. Type: Prometheus | OpenTelemetry."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sidecar:
                    description: Which of Envoy's statistics are included.
                    nullable: true
                    properties:
                      includeUnused:
                        description: "Whether statistics that never changed are included. Type: boolean."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      profiles:
                        description: "Filters by name, in Kuma zones. This field has no effect in Torii zones, whose proxies serve all statistics: filter them with metric_relabel_configs in Prometheus."
                        nullable: true
                        properties:
                          appendProfiles:
                            description: "Predefined sets of metrics. Type: list of object."
                            items:
                              description: A predefined set of metrics.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the set. Type: All | Basic | None."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          exclude:
                            description: "Metrics to leave out. Type: list of object."
                            items:
                              description: Selects metrics by name.
                              nullable: true
                              properties:
                                match:
                                  description: "What it is compared with. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                type:
                                  description: "How a name is compared. Type: Prefix | Regex | Exact | Contains."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          include:
                            description: "Metrics to add, even if they are excluded. Type: list of object."
                            items:
                              description: Selects metrics by name.
                              nullable: true
                              properties:
                                match:
                                  description: "What it is compared with. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                type:
                                  description: "How a name is compared. Type: Prefix | Regex | Exact | Contains."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies that have metrics. Defaults to all.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshmultizoneservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshMultiZoneService
    listKind: MeshMultiZoneServiceList
    plural: meshmultizoneservices
    shortNames:
    - mzsvc
    singular: meshmultizoneservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshMultiZoneService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: One service that combines the MeshServices of several zones.
            properties:
              ports:
                description: "The ports that clients use. Each leads to the MeshServices' ports with the same number. Required. Type: list of object."
                items:
                  description: A port of a MeshMultiZoneService.
                  nullable: true
                  properties:
                    appProtocol:
                      description: "`tcp`, `http`, `http2`, `grpc` or `kafka`. Defaults to `tcp`. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    name:
                      description: "The name that a `sectionName` refers to. Defaults to the port number. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    port:
                      description: "The port that clients use, from 1 to 65535. Type: integer."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: The MeshServices that serve the service. Required.
                nullable: true
                properties:
                  meshService:
                    description: The labels of the MeshServices. Must not be empty.
                    nullable: true
                    properties:
                      matchLabels:
                        description: "Labels that a resource must all have, with exactly these values. Type: map of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshopentelemetrybackends.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshOpenTelemetryBackend
    listKind: MeshOpenTelemetryBackendList
    plural: meshopentelemetrybackends
    shortNames:
    - motb
    singular: meshopentelemetrybackend
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          MeshOpenTelemetryBackend resource of the Torii control plane, compatible with
          Kuma.
        properties:
          spec:
            description: An OpenTelemetry collector.
            properties:
              endpoint:
                description: The address of the collector.
                nullable: true
                properties:
                  address:
                    description: "A hostname or an IP address. Defaults to the `HOST_IP` variable of the proxy's agent, or to 127.0.0.1. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  path:
                    description: "The prefix of `/v1/traces` and `/v1/logs`, if the protocol is `http`. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  port:
                    description: "Defaults to 4317. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              env:
                description: "How `kuma-dp` uses its `OTEL_EXPORTER_OTLP_*` variables in a Kuma zone. This field has no effect in Torii zones: Envoy exports to spec.endpoint, and does not read OTEL_EXPORTER_OTLP_* variables."
                nullable: true
                properties:
                  allowSignalOverrides:
                    description: "Whether the variables for one signal override the shared ones. Defaults to true. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mode:
                    description: "Whether the variables are used. Defaults to `Optional`. Type: Disabled | Optional | Required."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  precedence:
                    description: "Whether a variable overrides a field. Defaults to `EnvFirst`. Type: ExplicitFirst | EnvFirst."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              protocol:
                description: "The transport. Defaults to `grpc`. Type: grpc | http."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshpassthroughs.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshPassthrough
    listKind: MeshPassthroughList
    plural: meshpassthroughs
    shortNames:
    - mp
    singular: meshpassthrough
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshPassthrough resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Controls the connections of applications to destinations outside the mesh.
            properties:
              default:
                description: The allowed destinations.
                nullable: true
                properties:
                  appendMatch:
                    description: "The destinations for mode Matched. The lists of all policies are concatenated. Type: list of object."
                    items:
                      description: An allowed destination.
                      nullable: true
                      properties:
                        port:
                          description: "The destination port. Defaults to all ports. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        protocol:
                          description: "The protocol of the connection. Defaults to `tcp`. Type: tcp | tls | grpc | http | http2 | mysql."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "What the value is. Type: Domain | IP | CIDR."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        value:
                          description: "A DNS name, which may start with `*.`, an IP address or a CIDR. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  passthroughMode:
                    description: "Overrides `networking.outbound.passthrough` of the Mesh. Defaults to Matched. Type: All | Matched | None."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The sidecars. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshproxypatches.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshProxyPatch
    listKind: MeshProxyPatchList
    plural: meshproxypatches
    shortNames:
    - mpp
    singular: meshproxypatch
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshProxyPatch resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Changes to the Envoy resources of proxies.
            properties:
              default:
                description: The configuration.
                nullable: true
                properties:
                  appendModifications:
                    description: "Applied in order, after those of broader policies. Type: list of object."
                    items:
                      description: One change. Exactly one field must be set.
                      nullable: true
                      properties:
                        cluster:
                          description: A change to clusters.
                          nullable: true
                          properties:
                            jsonPatches:
                              description: "For `Patch`, operations on the JSON of the message, instead of a value. Type: list of object."
                              items:
                                description: An operation of JSON Patch (RFC 6902).
                                nullable: true
                                properties:
                                  from:
                                    description: "The source of `move` and `copy`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  op:
                                    description: "The operation. Type: add | remove | replace | move | copy."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "A JSON pointer, with field names in lowerCamelCase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The operand of `add` and `replace`. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            match:
                              description: The messages to change. Defaults to all.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the cluster. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the cluster, such as `gateway`, `inbound` or `outbound`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "What to do. Type: Add | Remove | Patch | AddFirst | AddLast | AddBefore | AddAfter."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy message to add or merge, in YAML. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        httpFilter:
                          description: A change to the HTTP filters of listeners.
                          nullable: true
                          properties:
                            jsonPatches:
                              description: "For `Patch`, operations on the JSON of the message, instead of a value. Type: list of object."
                              items:
                                description: An operation of JSON Patch (RFC 6902).
                                nullable: true
                                properties:
                                  from:
                                    description: "The source of `move` and `copy`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  op:
                                    description: "The operation. Type: add | remove | replace | move | copy."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "A JSON pointer, with field names in lowerCamelCase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The operand of `add` and `replace`. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            match:
                              description: The messages to change. Defaults to all.
                              nullable: true
                              properties:
                                listenerName:
                                  description: "The name of the listener. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                listenerTags:
                                  description: "Tags of a sidecar's inbound or outbound. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                name:
                                  description: "The name of the filter. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the listener, such as `gateway`, `inbound` or `outbound`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "What to do. Type: Add | Remove | Patch | AddFirst | AddLast | AddBefore | AddAfter."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy message to add or merge, in YAML. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        listener:
                          description: A change to listeners.
                          nullable: true
                          properties:
                            jsonPatches:
                              description: "For `Patch`, operations on the JSON of the message, instead of a value. Type: list of object."
                              items:
                                description: An operation of JSON Patch (RFC 6902).
                                nullable: true
                                properties:
                                  from:
                                    description: "The source of `move` and `copy`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  op:
                                    description: "The operation. Type: add | remove | replace | move | copy."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "A JSON pointer, with field names in lowerCamelCase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The operand of `add` and `replace`. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            match:
                              description: The messages to change. Defaults to all.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the listener. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the listener, such as `gateway`, `inbound` or `outbound`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                tags:
                                  description: "Tags of a sidecar's inbound or outbound. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "What to do. Type: Add | Remove | Patch | AddFirst | AddLast | AddBefore | AddAfter."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy message to add or merge, in YAML. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        networkFilter:
                          description: A change to the network filters of listeners.
                          nullable: true
                          properties:
                            jsonPatches:
                              description: "For `Patch`, operations on the JSON of the message, instead of a value. Type: list of object."
                              items:
                                description: An operation of JSON Patch (RFC 6902).
                                nullable: true
                                properties:
                                  from:
                                    description: "The source of `move` and `copy`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  op:
                                    description: "The operation. Type: add | remove | replace | move | copy."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "A JSON pointer, with field names in lowerCamelCase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The operand of `add` and `replace`. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            match:
                              description: The messages to change. Defaults to all.
                              nullable: true
                              properties:
                                listenerName:
                                  description: "The name of the listener. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                listenerTags:
                                  description: "Tags of a sidecar's inbound or outbound. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                name:
                                  description: "The name of the filter. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the listener, such as `gateway`, `inbound` or `outbound`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "What to do. Type: Add | Remove | Patch | AddFirst | AddLast | AddBefore | AddAfter."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy message to add or merge, in YAML. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        virtualHost:
                          description: A change to virtual hosts.
                          nullable: true
                          properties:
                            jsonPatches:
                              description: "For `Patch`, operations on the JSON of the message, instead of a value. Type: list of object."
                              items:
                                description: An operation of JSON Patch (RFC 6902).
                                nullable: true
                                properties:
                                  from:
                                    description: "The source of `move` and `copy`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  op:
                                    description: "The operation. Type: add | remove | replace | move | copy."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  path:
                                    description: "A JSON pointer, with field names in lowerCamelCase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The operand of `add` and `replace`. Type: any."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            match:
                              description: The messages to change. Defaults to all.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the virtual host. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the route configuration, such as `gateway`, `inbound` or `outbound`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                routeConfigurationName:
                                  description: "The name of the route configuration. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "What to do. Type: Add | Remove | Patch | AddFirst | AddLast | AddBefore | AddAfter."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy message to add or merge, in YAML. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies to change. Defaults to all.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshratelimits.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshRateLimit
    listKind: MeshRateLimitList
    plural: meshratelimits
    shortNames:
    - mrl
    singular: meshratelimit
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshRateLimit resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Limits the requests and connections that each proxy accepts.
            properties:
              from:
                description: "The limits of inbounds, for clients of kind Mesh. Deprecated in favor of `rules`. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        local:
                          description: The limits that each proxy enforces by itself. Required.
                          nullable: true
                          properties:
                            http:
                              description: The limit on HTTP requests.
                              nullable: true
                              properties:
                                disabled:
                                  description: "Turns off the limit of a less specific policy. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                onRateLimit:
                                  description: The response to a request over the limit.
                                  nullable: true
                                  properties:
                                    headers:
                                      description: The headers, at most 10 in all.
                                      nullable: true
                                      properties:
                                        add:
                                          description: "Headers that are added to those with the same name. Type: list of object."
                                          items:
                                            description: A response header.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        set:
                                          description: "Headers that replace those with the same name. Type: list of object."
                                          items:
                                            description: A response header.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    status:
                                      description: "The status. Defaults to 429. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: The allowed requests.
                                  nullable: true
                                  properties:
                                    interval:
                                      description: "The interval, longer than 50ms. Type: duration."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    num:
                                      description: "The number, at least 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            tcp:
                              description: The limit on new connections.
                              nullable: true
                              properties:
                                connectionRate:
                                  description: The allowed connections.
                                  nullable: true
                                  properties:
                                    interval:
                                      description: "The interval, longer than 50ms. Type: duration."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    num:
                                      description: "The number, at least 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: "Turns off the limit of a less specific policy. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "The limits of inbounds. Type: list of object."
                items:
                  description: The configuration for inbound traffic.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        local:
                          description: The limits that each proxy enforces by itself. Required.
                          nullable: true
                          properties:
                            http:
                              description: The limit on HTTP requests.
                              nullable: true
                              properties:
                                disabled:
                                  description: "Turns off the limit of a less specific policy. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                onRateLimit:
                                  description: The response to a request over the limit.
                                  nullable: true
                                  properties:
                                    headers:
                                      description: The headers, at most 10 in all.
                                      nullable: true
                                      properties:
                                        add:
                                          description: "Headers that are added to those with the same name. Type: list of object."
                                          items:
                                            description: A response header.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        set:
                                          description: "Headers that replace those with the same name. Type: list of object."
                                          items:
                                            description: A response header.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    status:
                                      description: "The status. Defaults to 429. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: The allowed requests.
                                  nullable: true
                                  properties:
                                    interval:
                                      description: "The interval, longer than 50ms. Type: duration."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    num:
                                      description: "The number, at least 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            tcp:
                              description: The limit on new connections.
                              nullable: true
                              properties:
                                connectionRate:
                                  description: The allowed connections.
                                  nullable: true
                                  properties:
                                    interval:
                                      description: "The interval, longer than 50ms. Type: duration."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    num:
                                      description: "The number, at least 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: "Turns off the limit of a less specific policy. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: "The clients, any of which may match. Defaults to all. Type: list of object."
                      items:
                        description: Conditions on an inbound connection, all of which must hold.
                        nullable: true
                        properties:
                          sni:
                            description: "The server name that the client requested. This field is not supported in Torii zones, so the entry matches no client: use spiffeID without sni."
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A DNS name. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The identity of the client.
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: Exact | Prefix."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The inbounds, gateway listeners or route. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The limits of builtin gateways, for destinations of kind Mesh. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        local:
                          description: The limits that each proxy enforces by itself. Required.
                          nullable: true
                          properties:
                            http:
                              description: The limit on HTTP requests.
                              nullable: true
                              properties:
                                disabled:
                                  description: "Turns off the limit of a less specific policy. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                onRateLimit:
                                  description: The response to a request over the limit.
                                  nullable: true
                                  properties:
                                    headers:
                                      description: The headers, at most 10 in all.
                                      nullable: true
                                      properties:
                                        add:
                                          description: "Headers that are added to those with the same name. Type: list of object."
                                          items:
                                            description: A response header.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                        set:
                                          description: "Headers that replace those with the same name. Type: list of object."
                                          items:
                                            description: A response header.
                                            nullable: true
                                            properties:
                                              name:
                                                description: "The name, in lowercase. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                              value:
                                                description: "The value. Type: string."
                                                nullable: true
                                                x-kubernetes-preserve-unknown-fields: true
                                            x-kubernetes-preserve-unknown-fields: true
                                          nullable: true
                                          x-kubernetes-preserve-unknown-fields: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    status:
                                      description: "The status. Defaults to 429. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                requestRate:
                                  description: The allowed requests.
                                  nullable: true
                                  properties:
                                    interval:
                                      description: "The interval, longer than 50ms. Type: duration."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    num:
                                      description: "The number, at least 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            tcp:
                              description: The limit on new connections.
                              nullable: true
                              properties:
                                connectionRate:
                                  description: The allowed connections.
                                  nullable: true
                                  properties:
                                    interval:
                                      description: "The interval, longer than 50ms. Type: duration."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    num:
                                      description: "The number, at least 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                disabled:
                                  description: "Turns off the limit of a less specific policy. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshretries.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshRetry
    listKind: MeshRetryList
    plural: meshretries
    shortNames:
    - mr
    singular: meshretry
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshRetry resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Retries of requests and connections.
            properties:
              targetRef:
                description: The proxies to configure. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "Retries by destination. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        grpc:
                          description: >-
                            Retries of a sidecar's gRPC calls, and of those of a GRPCRoute that the policy
                            names.
                          nullable: true
                          properties:
                            backOff:
                              description: The exponential delay between attempts.
                              nullable: true
                              properties:
                                baseInterval:
                                  description: "The longest delay before the first retry. Defaults to 25ms. Type: duration."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                maxInterval:
                                  description: "The longest delay before any retry. Defaults to ten times `baseInterval`. Type: duration."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            numRetries:
                              description: "Maximum number of retries. 0 disables them. Defaults to that of a Retry, or else to 1. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            perTryTimeout:
                              description: "Timeout of each attempt. Defaults to the request timeout. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            rateLimitedBackOff:
                              description: The delay after a response that says when to retry.
                              nullable: true
                              properties:
                                maxInterval:
                                  description: "Longer delays are ignored. Defaults to 300s. Type: duration."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                resetHeaders:
                                  description: "The response headers to try in order, such as `retry-after`. Type: list of object."
                                  items:
                                    description: A response header that says when to retry.
                                    nullable: true
                                    properties:
                                      format:
                                        description: "The format of its value. Type: Seconds | UnixTimestamp."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      name:
                                        description: "The name of the header, in lowercase. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            retryOn:
                              description: "The statuses to retry. Defaults to `Canceled`, `ResourceExhausted`, `Unavailable`, connection failures, resets and gateway errors. Type: list of Canceled | DeadlineExceeded | Internal | ResourceExhausted | Unavailable."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: Retries of HTTP requests, and of all requests on a builtin gateway.
                          nullable: true
                          properties:
                            backOff:
                              description: The exponential delay between attempts.
                              nullable: true
                              properties:
                                baseInterval:
                                  description: "The longest delay before the first retry. Defaults to 25ms. Type: duration."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                maxInterval:
                                  description: "The longest delay before any retry. Defaults to ten times `baseInterval`. Type: duration."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            hostSelection:
                              description: "The endpoints that a retry avoids. Defaults to those already tried. Type: list of object."
                              items:
                                description: Endpoints that a retry avoids.
                                nullable: true
                                properties:
                                  predicate:
                                    description: "Which endpoints are avoided. Type: OmitPreviousHosts | OmitHostsWithTags | OmitPreviousPriorities."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  tags:
                                    description: "The tags for `OmitHostsWithTags`. Type: map of string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  updateFrequency:
                                    description: "The number of attempts per priority for `OmitPreviousPriorities`. Defaults to 2. Type: integer."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            hostSelectionMaxAttempts:
                              description: "How often an endpoint is selected again if it is to be avoided. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            numRetries:
                              description: "Maximum number of retries. 0 disables them. Defaults to that of a Retry, or else to 1. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            perTryTimeout:
                              description: "Timeout of each attempt. Defaults to the request timeout. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            rateLimitedBackOff:
                              description: The delay after a response that says when to retry.
                              nullable: true
                              properties:
                                maxInterval:
                                  description: "Longer delays are ignored. Defaults to 300s. Type: duration."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                resetHeaders:
                                  description: "The response headers to try in order, such as `retry-after`. Type: list of object."
                                  items:
                                    description: A response header that says when to retry.
                                    nullable: true
                                    properties:
                                      format:
                                        description: "The format of its value. Type: Seconds | UnixTimestamp."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      name:
                                        description: "The name of the header, in lowercase. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            retriableRequestHeaders:
                              description: "Only requests with any of these headers, or a listed method, are retried. Type: list of object."
                              items:
                                description: A condition on a header.
                                nullable: true
                                properties:
                                  name:
                                    description: "The name of the header, in lowercase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  type:
                                    description: "How the header is compared. Defaults to `Exact`. Type: Exact | Present | RegularExpression | Absent | Prefix."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The value, prefix or RE2 expression. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            retriableResponseHeaders:
                              description: "A response with any of these headers is retried. Type: list of object."
                              items:
                                description: A condition on a header.
                                nullable: true
                                properties:
                                  name:
                                    description: "The name of the header, in lowercase. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  type:
                                    description: "How the header is compared. Defaults to `Exact`. Type: Exact | Present | RegularExpression | Absent | Prefix."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "The value, prefix or RE2 expression. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            retryOn:
                              description: "Conditions such as `5xx` or `ConnectFailure`, status codes such as `\"503\"`, and methods such as `HttpMethodGet` to which retries are limited. The conditions default to `GatewayError`, `ConnectFailure` and `RefusedStream`. Type: list of string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        tcp:
                          description: Retries of TCP connections.
                          nullable: true
                          properties:
                            maxConnectAttempt:
                              description: "Number of connection attempts, at least 1. Required. Type: integer."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshservices.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshService
    listKind: MeshServiceList
    plural: meshservices
    shortNames:
    - msvc
    singular: meshservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: "A service of one zone: its ports, and the Dataplanes that serve them."
            properties:
              identities:
                description: "The identities that the service's proxies present. Written by its zone. Type: list of object."
                items:
                  description: An identity of a MeshService's proxies.
                  nullable: true
                  properties:
                    type:
                      description: "How to interpret the value. Type: ServiceTag | SpiffeID."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    value:
                      description: "A `kuma.io/service` tag or a SPIFFE ID. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              ports:
                description: "The ports that clients use. Type: list of object."
                items:
                  description: A port of a MeshService.
                  nullable: true
                  properties:
                    appProtocol:
                      description: "`tcp`, `http`, `http2`, `grpc` or `kafka`. Any other value is treated as `tcp`. Defaults to `tcp`. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    name:
                      description: "The name that a `sectionName` refers to. Defaults to the port number. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    port:
                      description: "The port that clients use, from 1 to 65535. Type: integer."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetPort:
                      description: "The port number or the name of the Dataplanes' inbound. Without it, the port has no endpoints. Type: integer or string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: The Dataplanes that serve the service.
                nullable: true
                properties:
                  dataplaneLabels:
                    description: >-
                      Labels that the Dataplane must all have. An empty selector selects every
                      Dataplane.
                    nullable: true
                    properties:
                      matchLabels:
                        description: "Labels that a resource must all have, with exactly these values. Type: map of string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  dataplaneRef:
                    description: One Dataplane.
                    nullable: true
                    properties:
                      name:
                        description: "Name of the Dataplane. On Kubernetes, `POD.NAMESPACE`. Type: string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  dataplaneTags:
                    description: "Tags that one inbound must all have. An empty map selects nothing. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              state:
                description: "Whether the service has a ready endpoint. Written by its zone. A MeshMultiZoneService sends no traffic to another zone's service unless it is available. Defaults to `Unavailable`. Type: Available | Unavailable."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtcproutes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTCPRoute
    listKind: MeshTCPRouteList
    plural: meshtcproutes
    shortNames:
    - mtcpr
    singular: meshtcproute
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshTCPRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Routes the TCP connections of builtin gateways or sidecars.
            properties:
              targetRef:
                description: >-
                  The gateway listeners or sidecars that get the rules. Defaults to the whole
                  mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "The rules, by destination. Type: list of object."
                items:
                  description: The rule for one destination.
                  nullable: true
                  properties:
                    rules:
                      description: "At most one. Without a rule, a sidecar connects to the service that the application called. Type: list of object."
                      items:
                        description: The handling of all connections.
                        nullable: true
                        properties:
                          default:
                            description: The backends, which replace those of weaker routes.
                            nullable: true
                            properties:
                              backendRefs:
                                description: "The destinations, of which there must be at least one. Type: list of object."
                                items:
                                  description: A destination of a route (targetref §3.6).
                                  nullable: true
                                  properties:
                                    kind:
                                      description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    labels:
                                      description: "Labels that the targets must have, instead of a name. Type: map of string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    mesh:
                                      description: "Reserved. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    name:
                                      description: "The name of the target. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespace:
                                      description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    port:
                                      description: "The port of a MeshService or MeshMultiZoneService. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    proxyTypes:
                                      description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    sectionName:
                                      description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    tags:
                                      description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    weight:
                                      description: "The share of the traffic, relative to the other backends. Defaults to 1. Type: integer."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: Mesh for a gateway. For sidecars, the service that the application calls.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtimeouts.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTimeout
    listKind: MeshTimeoutList
    plural: meshtimeouts
    shortNames:
    - mt
    singular: meshtimeout
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshTimeout resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: >-
              Timeouts of connections, requests and streams. In `to`, an omitted field has
              the value of a Timeout, or else its default.
            properties:
              from:
                description: "Timeouts of inbound traffic. Deprecated: use `rules`. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        connectionTimeout:
                          description: "Time to establish an upstream connection. Defaults to 2s, and to 10s from a sidecar to its application. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: Timeouts of HTTP and gRPC traffic.
                          nullable: true
                          properties:
                            maxConnectionDuration:
                              description: "Time after which an upstream connection gets no new requests. Defaults to 30s between proxies with mTLS, and is otherwise unlimited. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxStreamDuration:
                              description: "Maximum duration of an upstream request. Unlimited by default. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestHeadersTimeout:
                              description: "Time from the first byte of a request to the end of its headers. Defaults to 10s on a gateway, and is unlimited on a sidecar. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestTimeout:
                              description: "Time from the end of a request to the end of its response, including retries. Defaults to 15s in `to`, except on a Gateway, and is unlimited in `rules`. On a gateway's listener, the time to receive a request. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            streamIdleTimeout:
                              description: "Time that a request may go without data. Defaults to 30m. In `rules`, defaults to 1h on a sidecar, and to 5s on a gateway until the request has a route. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: "Time after which a connection without data or active requests is closed. Defaults to 1h. In `rules`, defaults to 2h on a sidecar, and to 16m for the HTTP clients of a gateway. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "Timeouts of inbound traffic. Type: list of object."
                items:
                  description: The configuration for inbound traffic.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        connectionTimeout:
                          description: "Time to establish an upstream connection. Defaults to 2s, and to 10s from a sidecar to its application. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: Timeouts of HTTP and gRPC traffic.
                          nullable: true
                          properties:
                            maxConnectionDuration:
                              description: "Time after which an upstream connection gets no new requests. Defaults to 30s between proxies with mTLS, and is otherwise unlimited. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxStreamDuration:
                              description: "Maximum duration of an upstream request. Unlimited by default. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestHeadersTimeout:
                              description: "Time from the first byte of a request to the end of its headers. Defaults to 10s on a gateway, and is unlimited on a sidecar. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestTimeout:
                              description: "Time from the end of a request to the end of its response, including retries. Defaults to 15s in `to`, except on a Gateway, and is unlimited in `rules`. On a gateway's listener, the time to receive a request. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            streamIdleTimeout:
                              description: "Time that a request may go without data. Defaults to 30m. In `rules`, defaults to 1h on a sidecar, and to 5s on a gateway until the request has a route. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: "Time after which a connection without data or active requests is closed. Defaults to 1h. In `rules`, defaults to 2h on a sidecar, and to 16m for the HTTP clients of a gateway. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    matches:
                      description: "The clients, any of which may match. Defaults to all. Type: list of object."
                      items:
                        description: Conditions on an inbound connection, all of which must hold.
                        nullable: true
                        properties:
                          sni:
                            description: >-
                              The server name that the client requested. This field has no effect in Torii
                              zones, which select timeouts only by spiffeID.
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A DNS name. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          spiffeID:
                            description: The identity of the client.
                            nullable: true
                            properties:
                              type:
                                description: "How the value is compared. Type: Exact | Prefix."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              value:
                                description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies to configure. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              to:
                description: "Timeouts of outbound traffic, by destination. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        connectionTimeout:
                          description: "Time to establish an upstream connection. Defaults to 2s, and to 10s from a sidecar to its application. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        http:
                          description: Timeouts of HTTP and gRPC traffic.
                          nullable: true
                          properties:
                            maxConnectionDuration:
                              description: "Time after which an upstream connection gets no new requests. Defaults to 30s between proxies with mTLS, and is otherwise unlimited. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            maxStreamDuration:
                              description: "Maximum duration of an upstream request. Unlimited by default. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestHeadersTimeout:
                              description: "Time from the first byte of a request to the end of its headers. Defaults to 10s on a gateway, and is unlimited on a sidecar. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestTimeout:
                              description: "Time from the end of a request to the end of its response, including retries. Defaults to 15s in `to`, except on a Gateway, and is unlimited in `rules`. On a gateway's listener, the time to receive a request. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            streamIdleTimeout:
                              description: "Time that a request may go without data. Defaults to 30m. In `rules`, defaults to 1h on a sidecar, and to 5s on a gateway until the request has a route. Type: duration."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        idleTimeout:
                          description: "Time after which a connection without data or active requests is closed. Defaults to 1h. In `rules`, defaults to 2h on a sidecar, and to 16m for the HTTP clients of a gateway. Type: duration."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtlses.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTLS
    listKind: MeshTLSList
    plural: meshtlses
    shortNames:
    - mtls
    singular: meshtls
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshTLS resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Configures the mTLS connections between proxies.
            properties:
              from:
                description: "The settings, for clients of kind Mesh. Deprecated in favor of `rules`. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        mode:
                          description: "Whether inbounds also accept plaintext. Defaults to the mode of the Mesh's CA backend. Type: Permissive | Strict."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tlsCiphers:
                          description: "The allowed cipher suites of TLS 1.2. Only in a policy for the whole mesh. Type: list of ECDHE-ECDSA-AES128-GCM-SHA256 | ECDHE-ECDSA-AES256-GCM-SHA384 | ECDHE-ECDSA-CHACHA20-POLY1305 | ECDHE-RSA-AES128-GCM-SHA256 | ECDHE-RSA-AES256-GCM-SHA384 | ECDHE-RSA-CHACHA20-POLY1305."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tlsVersion:
                          description: The allowed TLS versions. Only in a policy for the whole mesh.
                          nullable: true
                          properties:
                            max:
                              description: "The highest version. Defaults to `TLSAuto`. Type: TLSAuto | TLS10 | TLS11 | TLS12 | TLS13."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            min:
                              description: "The lowest version. Defaults to `TLSAuto`. Type: TLSAuto | TLS10 | TLS11 | TLS12 | TLS13."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field has no effect here: to select proxies by type, set it in spec.targetRef. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "The settings. Later entries override earlier ones. Type: list of object."
                items:
                  description: An entry of `rules`, which applies to all clients.
                  nullable: true
                  properties:
                    default:
                      description: The settings.
                      nullable: true
                      properties:
                        mode:
                          description: "Whether inbounds also accept plaintext. Defaults to the mode of the Mesh's CA backend. Type: Permissive | Strict."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tlsCiphers:
                          description: "The allowed cipher suites of TLS 1.2. Only in a policy for the whole mesh. Type: list of ECDHE-ECDSA-AES128-GCM-SHA256 | ECDHE-ECDSA-AES256-GCM-SHA384 | ECDHE-ECDSA-CHACHA20-POLY1305 | ECDHE-RSA-AES128-GCM-SHA256 | ECDHE-RSA-AES256-GCM-SHA384 | ECDHE-RSA-CHACHA20-POLY1305."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tlsVersion:
                          description: The allowed TLS versions. Only in a policy for the whole mesh.
                          nullable: true
                          properties:
                            max:
                              description: "The highest version. Defaults to `TLSAuto`. Type: TLSAuto | TLS10 | TLS11 | TLS12 | TLS13."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            min:
                              description: "The lowest version. Defaults to `TLSAuto`. Type: TLSAuto | TLS10 | TLS11 | TLS12 | TLS13."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtraces.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTrace
    listKind: MeshTraceList
    plural: meshtraces
    shortNames:
    - mtr
    singular: meshtrace
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshTrace resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Tracing of the HTTP requests of proxies.
            properties:
              default:
                description: The configuration.
                nullable: true
                properties:
                  backends:
                    description: "One collector, or none to turn off the tracing of a broader policy. Type: list of object."
                    items:
                      description: A collector of spans.
                      nullable: true
                      properties:
                        datadog:
                          description: A Datadog agent.
                          nullable: true
                          properties:
                            splitService:
                              description: "Whether the service name includes the direction and the destination, as in `web_OUTBOUND_db`. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            url:
                              description: "`http://HOST:PORT`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        openTelemetry:
                          description: An OpenTelemetry collector.
                          nullable: true
                          properties:
                            backendRef:
                              description: A MeshOpenTelemetryBackend.
                              nullable: true
                              properties:
                                kind:
                                  description: "The kind of the resource. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                labels:
                                  description: "Labels that the resource must have, such as `kuma.io/display-name`. The oldest match is used. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            endpoint:
                              description: "`HOST:PORT` of a collector that accepts gRPC. The port defaults to 4317. Deprecated in favor of `backendRef`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        type:
                          description: "Which of the other fields applies. Type: Zipkin | Datadog | OpenTelemetry."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        zipkin:
                          description: A Zipkin collector.
                          nullable: true
                          properties:
                            apiVersion:
                              description: "The encoding of spans. Defaults to `httpJson`. Type: httpJson | httpProto."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            sharedSpanContext:
                              description: "Whether client and server spans share a context. Defaults to true. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            traceId128bit:
                              description: "Whether trace IDs have 128 bits instead of 64. Type: boolean."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            url:
                              description: "Such as `http://zipkin:9411/api/v2/spans`. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sampling:
                    description: Which requests are traced.
                    nullable: true
                    properties:
                      client:
                        description: "For requests with an `x-client-trace-id` header. Type: integer or string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      overall:
                        description: "The upper limit for all requests. Type: integer or string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      random:
                        description: "For other requests. Type: integer or string."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that are added to each span. Type: list of object."
                    items:
                      description: A tag of a span, with exactly one of `literal` and `header`.
                      nullable: true
                      properties:
                        header:
                          description: A request header that has the value.
                          nullable: true
                          properties:
                            default:
                              description: "The value if the header is missing. By default, the tag is then left out. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            name:
                              description: "The name of the header. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        literal:
                          description: "A fixed value. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the tag. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The proxies that trace. Defaults to all.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtrafficpermissions.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTrafficPermission
    listKind: MeshTrafficPermissionList
    plural: meshtrafficpermissions
    shortNames:
    - mtp
    singular: meshtrafficpermission
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshTrafficPermission resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: Controls which clients may connect to the selected inbounds. Requires mTLS.
            properties:
              from:
                description: "Clients by their tags. The last item that matches a client decides. Type: list of object."
                items:
                  description: The configuration for the traffic to or from a target.
                  nullable: true
                  properties:
                    default:
                      description: The configuration.
                      nullable: true
                      properties:
                        action:
                          description: "What happens to the clients. Required. Type: Allow | Deny | AllowWithShadowDeny."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    targetRef:
                      description: The destination in `to`, or the clients in `from`.
                      nullable: true
                      properties:
                        kind:
                          description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        labels:
                          description: "Labels that the targets must have, instead of a name. This field matches no client, because certificates have tags and not labels: use MeshSubset with tags. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        mesh:
                          description: "Reserved. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The name of the target. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        namespace:
                          description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        proxyTypes:
                          description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. This field is ignored, so the entry matches all types of proxy: use MeshSubset with tags. Type: list of Sidecar | Gateway."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        sectionName:
                          description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tags:
                          description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              rules:
                description: "Clients by their SPIFFE IDs. If an inbound has any, the `from` items of all its policies have no effect. Type: list of object."
                items:
                  description: An entry of `rules`.
                  nullable: true
                  properties:
                    default:
                      description: The clients, by decision.
                      nullable: true
                      properties:
                        allow:
                          description: "The clients that are allowed. Type: list of object."
                          items:
                            description: Conditions on an inbound connection, all of which must hold.
                            nullable: true
                            properties:
                              sni:
                                description: The server name that the client requested.
                                nullable: true
                                properties:
                                  type:
                                    description: "How the value is compared. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "A DNS name. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: The identity of the client.
                                nullable: true
                                properties:
                                  type:
                                    description: "How the value is compared. Type: Exact | Prefix."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        allowWithShadowDeny:
                          description: "The clients that are allowed, but counted as if they were denied. Type: list of object."
                          items:
                            description: Conditions on an inbound connection, all of which must hold.
                            nullable: true
                            properties:
                              sni:
                                description: The server name that the client requested.
                                nullable: true
                                properties:
                                  type:
                                    description: "How the value is compared. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "A DNS name. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: The identity of the client.
                                nullable: true
                                properties:
                                  type:
                                    description: "How the value is compared. Type: Exact | Prefix."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        deny:
                          description: "The clients that are denied. Type: list of object."
                          items:
                            description: Conditions on an inbound connection, all of which must hold.
                            nullable: true
                            properties:
                              sni:
                                description: The server name that the client requested.
                                nullable: true
                                properties:
                                  type:
                                    description: "How the value is compared. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "A DNS name. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                              spiffeID:
                                description: The identity of the client.
                                nullable: true
                                properties:
                                  type:
                                    description: "How the value is compared. Type: Exact | Prefix."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  value:
                                    description: "A SPIFFE ID, such as `spiffe://default/web`. Type: string."
                                    nullable: true
                                    x-kubernetes-preserve-unknown-fields: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              targetRef:
                description: The inbounds that the policy protects. Defaults to the whole mesh.
                nullable: true
                properties:
                  kind:
                    description: "The kind of the target. Type: Mesh | Dataplane | MeshSubset | MeshGateway | Gateway | MeshService | Service | MeshExternalService | MeshMultiZoneService | MeshServiceSubset | MeshHTTPRoute | HTTPRoute | GRPCRoute."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  labels:
                    description: "Labels that the targets must have, instead of a name. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  mesh:
                    description: "Reserved. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: "The name of the target. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  namespace:
                    description: "The target's Kubernetes namespace. Defaults to that of the policy. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  proxyTypes:
                    description: "The types of proxy that a Mesh or MeshSubset selects. Defaults to all. Type: list of Sidecar | Gateway."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  sectionName:
                    description: "The name of one port of a service, inbound of a Dataplane, listener of a Gateway or rule of a route. For a Service, the number of a port. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  tags:
                    description: "Tags that the targets must have. `*` matches any value. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtrusts.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshTrust
    listKind: MeshTrustList
    plural: meshtrusts
    shortNames:
    - mtrust
    singular: meshtrust
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshTrust resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: >-
              The CAs that Kuma zones trust for a SPIFFE trust domain. Torii only stores and
              syncs it.
            properties:
              caBundles:
                description: "The trusted CA certificates. Type: list of object."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              origin:
                description: The MeshIdentity that this was generated from.
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              trustDomain:
                description: "The SPIFFE trust domain. Type: string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshzoneaddresses.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: MeshZoneAddress
    listKind: MeshZoneAddressList
    plural: meshzoneaddresses
    shortNames:
    - mza
    singular: meshzoneaddress
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: MeshZoneAddress resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: >-
              The address at which Kuma zones reach a zone. This field has no effect in Torii
              zones, which reach other zones only through their ZoneIngresses.
            properties:
              address:
                description: "An IP address or a DNS name. Type: string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              port:
                description: "From 1 to 65535. Type: integer."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: proxytemplates.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: ProxyTemplate
    listKind: ProxyTemplateList
    plural: proxytemplates
    shortNames:
    - proxy-template
    singular: proxytemplate
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: ProxyTemplate resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Changes the Envoy configuration of builtin gateways. It has no effect on the
              sidecars of Torii zones.
            properties:
              conf:
                description: The configuration, which replaces the default template.
                nullable: true
                properties:
                  imports:
                    description: "The generated configuration to start from. Without `gateway-proxy`, a gateway loses its listeners. Type: list of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  modifications:
                    description: "Applied in order. A patch writes every field that it names, appends to lists, and removes the fields that are `null`. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        cluster:
                          description: >-
                            A change to clusters. Alternative to `listener`, `networkFilter`, `httpFilter`,
                            `virtualHost`.
                          nullable: true
                          properties:
                            match:
                              description: The clusters to change. Defaults to all. Not allowed with `add`.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the cluster. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the resource, such as `gateway`. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "`add`, `remove` or `patch`. Required. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy cluster to add or merge, in YAML or JSON. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        httpFilter:
                          description: >-
                            A change to the HTTP filters of listeners. Alternative to `cluster`,
                            `listener`, `networkFilter`, `virtualHost`.
                          nullable: true
                          properties:
                            match:
                              description: The listeners and filters to change. Defaults to all.
                              nullable: true
                              properties:
                                listenerName:
                                  description: "The name of the listener. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                listenerTags:
                                  description: "Tags of a sidecar's inbound or outbound. The listeners of a gateway have none. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                name:
                                  description: "The name of the filter. Required for `addBefore`, `addAfter` and `patch`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the resource, such as `gateway`. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "`addFirst`, `addLast`, `addBefore`, `addAfter`, `remove` or `patch`. Required. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy filter to add or merge, in YAML or JSON. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        listener:
                          description: >-
                            A change to listeners. Alternative to `cluster`, `networkFilter`, `httpFilter`,
                            `virtualHost`.
                          nullable: true
                          properties:
                            match:
                              description: The listeners to change. Defaults to all. Not allowed with `add`.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the listener, such as `edge:HTTP:8080`. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the resource, such as `gateway`. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                tags:
                                  description: "Tags of a sidecar's inbound or outbound. The listeners of a gateway have none. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "`add`, `remove` or `patch`. Required. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy listener to add or merge, in YAML or JSON. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        networkFilter:
                          description: >-
                            A change to the network filters of listeners. Alternative to `cluster`,
                            `listener`, `httpFilter`, `virtualHost`.
                          nullable: true
                          properties:
                            match:
                              description: The listeners and filters to change. Defaults to all.
                              nullable: true
                              properties:
                                listenerName:
                                  description: "The name of the listener. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                listenerTags:
                                  description: "Tags of a sidecar's inbound or outbound. The listeners of a gateway have none. Type: map of string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                name:
                                  description: "The name of the filter. Required for `addBefore`, `addAfter` and `patch`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the resource, such as `gateway`. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "`addFirst`, `addLast`, `addBefore`, `addAfter`, `remove` or `patch`. Required. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy filter to add or merge, in YAML or JSON. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        virtualHost:
                          description: >-
                            A change to virtual hosts. Alternative to `cluster`, `listener`,
                            `networkFilter`, `httpFilter`.
                          nullable: true
                          properties:
                            match:
                              description: The virtual hosts to change. Defaults to all.
                              nullable: true
                              properties:
                                name:
                                  description: "The name of the virtual host. Defaults to any. Not allowed with `add`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                origin:
                                  description: "What generated the resource, such as `gateway`. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                routeConfigurationName:
                                  description: "The name of the route configuration. Defaults to any. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            operation:
                              description: "`add`, `remove` or `patch`. Required. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            value:
                              description: "The Envoy virtual host to add or merge, in YAML or JSON. Type: string."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  resources:
                    description: "Envoy resources to add. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        name:
                          description: "The name of the resource. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        resource:
                          description: "An Envoy resource with its `@type`, in YAML or JSON. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        version:
                          description: "Any text that is not empty. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              selectors:
                description: "The proxies to change, by their tags. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: ratelimitpolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: RateLimitPolicy
    listKind: RateLimitPolicyList
    plural: ratelimitpolicies
    singular: ratelimitpolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Limits the requests of each client, across all routes and hostnames of the
          targets and all replicas of a gateway in one zone. Every RateLimitPolicy of a request
          applies.
        properties:
          spec:
            description: >-
              Limits the requests of each client, across all routes and hostnames of the
              targets and all replicas of a gateway in one zone. Every RateLimitPolicy of a request
              applies.
            properties:
              exemptRoutes:
                description: >-
                  The routes of the targeted gateways and listeners that the policy does not
                  apply to. At most 64.
                items:
                  description: A route that a policy leaves out.
                  properties:
                    kind:
                      description: "`HTTPRoute`, `GRPCRoute`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    name:
                      description: Name of the route. For Kuma's kinds, as `torii get` shows it. Required.
                      type: string
                    namespace:
                      description: By default that of the policy. Only for the kinds of Gateway API.
                      type: string
                    sectionName:
                      description: Exempts only the rule with this name. Only for the kinds of Gateway API.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              interval:
                description: From 1s to 24h. It starts with a client's first request. Required.
                type: string
              key:
                description: >-
                  What identifies a client. Requests that lack a value share one counter, as all
                  do without a key.
                items:
                  description: One part of the key of a counter. Set exactly one field.
                  properties:
                    claim:
                      description: The name or path of a claim of the verified token, which may have any type.
                      x-kubernetes-preserve-unknown-fields: true
                    client:
                      description: The client of the API key, or the user of basic authentication.
                      type: boolean
                    clientAddress:
                      description: The client's IPv4 address or IPv6 /64 network.
                      type: boolean
                    header:
                      description: Name of a request header.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              mode:
                description: "`Limit` (the default), or `Shadow` to only count the requests that would get 429."
                enum:
                - Limit
                - Shadow
                type: string
              onError:
                description: "What happens while the zone control plane is unreachable: `Allow` (the default) or `Deny`."
                enum:
                - Deny
                - Allow
                type: string
              requests:
                description: The number of requests that pass in each interval. The others get 429. Required.
                type: integer
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ratelimits.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: RateLimit
    listKind: RateLimitList
    plural: ratelimits
    shortNames:
    - rate-limit
    singular: ratelimit
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: RateLimit resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: Limits the rate of HTTP requests. Each proxy counts by itself.
            properties:
              conf:
                description: The settings. Required.
                nullable: true
                properties:
                  http:
                    description: The limit. Without it, there is none.
                    nullable: true
                    properties:
                      interval:
                        description: "The interval, at least 50ms. Required. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      onRateLimit:
                        description: The response to a request over the limit.
                        nullable: true
                        properties:
                          headers:
                            description: "The headers to add. Type: list of object."
                            items:
                              nullable: true
                              properties:
                                append:
                                  description: "Whether the value is added to existing ones instead of replacing them. Defaults to false. Type: boolean."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                key:
                                  description: "The name of the header. Required. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                value:
                                  description: "The value. Required. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          status:
                            description: "The status. Defaults to 429, or to `RESOURCE_EXHAUSTED` for gRPC. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      requests:
                        description: "The number of requests that pass in each interval. Required. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: retries.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Retry
    listKind: RetryList
    plural: retries
    singular: retry
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Retry resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Retries failed requests and connection attempts. An omitted field comes from a
              more general Retry, such as the default one of the mesh.
            properties:
              conf:
                description: The settings, for at least one protocol. Required.
                nullable: true
                properties:
                  grpc:
                    description: Retries of the calls to a gRPC service.
                    nullable: true
                    properties:
                      backOff:
                        description: The exponential delay between attempts. Defaults to between 25ms and 250ms.
                        nullable: true
                        properties:
                          baseInterval:
                            description: "The longest delay before the first retry. Required. Type: duration."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          maxInterval:
                            description: "The longest delay before any retry. Defaults to ten times `baseInterval`. Type: duration."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      numRetries:
                        description: "Maximum number of retries. 0 disables them. The default Retry of a mesh has 5, and without it the default is 1. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      perTryTimeout:
                        description: "Timeout of each attempt. Defaults to the request timeout. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      retryOn:
                        description: "The statuses to retry. By default, only calls that were never sent are retried. Type: list of cancelled | deadline_exceeded | internal | resource_exhausted | unavailable."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  http:
                    description: Retries of HTTP and HTTP/2 requests.
                    nullable: true
                    properties:
                      backOff:
                        description: The exponential delay between attempts. Defaults to between 25ms and 250ms.
                        nullable: true
                        properties:
                          baseInterval:
                            description: "The longest delay before the first retry. Required. Type: duration."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          maxInterval:
                            description: "The longest delay before any retry. Defaults to ten times `baseInterval`. Type: duration."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      numRetries:
                        description: "Maximum number of retries. 0 disables them. The default Retry of a mesh has 5, and without it the default is 1. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      perTryTimeout:
                        description: "Timeout of each attempt. Defaults to the request timeout. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      retriableMethods:
                        description: "Only requests with these methods are retried. With them, `retryOn` defaults to `gateway_error`, `connect_failure` and `refused_stream`. Type: list of NONE | CONNECT | DELETE | GET | HEAD | OPTIONS | PATCH | POST | PUT | TRACE."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      retriableStatusCodes:
                        description: "Response statuses to retry. Type: list of integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      retryOn:
                        description: "The failures to retry, even if the backend may have processed the request. By default, requests that were never sent are retried. Except in Gateway API, so is a GET, HEAD or OPTIONS after a reset, 502, 503 or 504. Type: list of all_5xx | gateway_error | reset | connect_failure | envoy_ratelimited | retriable_4xx | refused_stream | retriable_status_codes | retriable_headers | http3_post_connect_failure."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  tcp:
                    description: Retries of TCP connections.
                    nullable: true
                    properties:
                      maxConnectAttempts:
                        description: "Number of connection attempts, at least 1. The default Retry of a mesh has 5. Required. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    gateway.networking.k8s.io/policy: Inherited
  name: sessionpersistencepolicies.torii.io
spec:
  group: torii.io
  names:
    categories:
    - edge
    kind: SessionPersistencePolicy
    listKind: SessionPersistencePolicyList
    plural: sessionpersistencepolicies
    singular: sessionpersistencepolicy
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.targetRefs[0].name
      name: Target
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status..conditions[?(@.type=="Accepted")].reason
      name: Reason
      type: string
    - jsonPath: .status..conditions[?(@.type=="Programmed")].status
      name: Programmed
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Sends each client to the same backend and endpoint, with a cookie. Its value is
          the endpoint's address in Base64.
        properties:
          spec:
            description: >-
              Sends each client to the same backend and endpoint, with a cookie. Its value is
              the endpoint's address in Base64.
            properties:
              absoluteTimeout:
                description: How long a session lasts. By default, until the browser is closed.
                type: string
              sameSite:
                description: "The cookie's `SameSite` attribute: `Lax` (the default), `Strict` or `None`."
                enum:
                - Lax
                - Strict
                - None
                type: string
              sessionName:
                description: >-
                  The start of the cookie's name. A hash of the backend follows. Defaults to
                  `torii-session`.
                type: string
              targetRefs:
                description: >-
                  The gateways, listeners, routes or rules that the policy applies to. May be
                  empty if rules name the policy in an `ExtensionRef` filter.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`. Required."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target. Required.
                      type: string
                    sectionName:
                      description: >-
                        Selects the listener or the rule with this name. Only for the kinds of Gateway
                        API.
                      type: string
                    tags:
                      additionalProperties:
                        type: string
                      description: Selects the listeners of a MeshGateway that have these tags.
                      type: object
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              ancestors:
                description: The conditions for each gateway.
                items:
                  properties:
                    ancestorRef:
                      description: A Gateway, or a target that leads to none.
                      properties:
                        group:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                        namespace:
                          type: string
                        port:
                          type: integer
                        sectionName:
                          type: string
                      type: object
                    conditions:
                      items:
                        properties:
                          lastTransitionTime:
                            format: date-time
                            type: string
                          message:
                            maxLength: 32768
                            type: string
                          observedGeneration:
                            format: int64
                            minimum: 0.0
                            type: integer
                          reason:
                            maxLength: 1024
                            minLength: 1
                            type: string
                          status:
                            enum:
                            - "True"
                            - "False"
                            - Unknown
                            type: string
                          type:
                            maxLength: 316
                            type: string
                        required:
                        - lastTransitionTime
                        - message
                        - reason
                        - status
                        - type
                        type: object
                      type: array
                      x-kubernetes-list-map-keys:
                      - type
                      x-kubernetes-list-type: map
                    controllerName:
                      description: The controller that wrote the entry.
                      type: string
                  type: object
                maxItems: 16
                type: array
              conditions:
                description: The conditions while there is no ancestor.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: timeouts.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Timeout
    listKind: TimeoutList
    plural: timeouts
    singular: timeout
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Timeout resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Timeouts of the traffic to a service. An omitted field comes from a more
              general Timeout, or else has its default. Without any Timeout, a sidecar has only a
              connect timeout.
            properties:
              conf:
                description: The timeouts. Required.
                nullable: true
                properties:
                  connectTimeout:
                    description: "Time to establish a connection to an endpoint. Defaults to 2s. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  grpc:
                    description: >-
                      Timeouts of the calls to a gRPC service. With this section, the request timeout
                      of more general policies does not apply. Kuma deprecates it in favor of `http`.
                    nullable: true
                    properties:
                      maxStreamDuration:
                        description: "Maximum duration of a call. It replaces the request timeout. Unlimited by default. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      streamIdleTimeout:
                        description: "Time that a call may go without data, unless this policy sets `http.streamIdleTimeout`. Defaults to 30m. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  http:
                    description: Timeouts of HTTP and gRPC traffic.
                    nullable: true
                    properties:
                      idleTimeout:
                        description: "Time after which a connection to the service without active requests is closed. `0s` disables it. Defaults to 1h. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      maxStreamDuration:
                        description: "Maximum duration of a request or stream. Unlimited by default. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      requestTimeout:
                        description: "Time from the end of a request to the end of its response, including retries. `0s` disables it. Defaults to 15s, and to no limit on a Gateway. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      streamIdleTimeout:
                        description: "Time that a request, stream or WebSocket may go without data. `0s` disables it. Defaults to 30m. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  tcp:
                    description: Timeouts of TCP traffic.
                    nullable: true
                    properties:
                      idleTimeout:
                        description: "Time after which a connection without data is closed. `0s` disables it. Defaults to 1h. Type: duration."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trafficlogs.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: TrafficLog
    listKind: TrafficLogList
    plural: trafficlogs
    shortNames:
    - traffic-log
    singular: trafficlog
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: TrafficLog resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: "Writes access logs. For a gateway, the destination must be `kuma.io/service: '*'`."
            properties:
              conf:
                description: Where the entries go.
                nullable: true
                properties:
                  backend:
                    description: "The name of one of the Mesh's `logging.backends`. Defaults to its `logging.defaultBackend`. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that the policy applies to, by their tags. A gateway has the tags of its Dataplane, MeshGateway and listener. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trafficpermissions.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: TrafficPermission
    listKind: TrafficPermissionList
    plural: trafficpermissions
    shortNames:
    - traffic-permission
    singular: trafficpermission
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: TrafficPermission resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Allows clients to connect to services in a mesh with mTLS, and to
              ExternalServices.
            properties:
              destinations:
                description: "The services that they may connect to, by their tags. Only the most specific TrafficPermission of a service counts. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The clients that may connect, by the tags of their Dataplanes. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trafficroutes.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: TrafficRoute
    listKind: TrafficRouteList
    plural: trafficroutes
    shortNames:
    - traffic-route
    singular: trafficroute
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: TrafficRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: Routes the outbound traffic of sidecars. It has no effect on builtin gateways.
            properties:
              conf:
                description: Where the traffic goes. Required.
                nullable: true
                properties:
                  destination:
                    description: "The tags of the only destination, including `kuma.io/service`. The value `*` keeps that of the outbound. Type: map of string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  http:
                    description: "Rules for HTTP requests. The first that matches applies, and other requests go to `split` or `destination`. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        destination:
                          description: "The tags of the only destination, including `kuma.io/service`. The value `*` keeps that of the outbound. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        match:
                          description: The conditions, all of which a request must meet. Required.
                          nullable: true
                          properties:
                            headers:
                              description: "Conditions on headers, by their names. Type: map of object."
                              nullable: true
                              x-kubernetes-preserve-unknown-fields: true
                            method:
                              description: A condition on the method. Defaults to any method.
                              nullable: true
                              properties:
                                exact:
                                  description: "Text that the value must equal. Alternative to `prefix`, `regex`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                prefix:
                                  description: "Text that the value must start with. Alternative to `exact`, `regex`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                regex:
                                  description: "An RE2 expression that matches the whole value. Alternative to `prefix`, `exact`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            path:
                              description: A condition on the path. Defaults to any path.
                              nullable: true
                              properties:
                                exact:
                                  description: "Text that the value must equal. Alternative to `prefix`, `regex`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                prefix:
                                  description: "Text that the value must start with. Alternative to `exact`, `regex`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                regex:
                                  description: "An RE2 expression that matches the whole value. Alternative to `prefix`, `exact`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        modify:
                          description: Changes to the request and the response.
                          nullable: true
                          properties:
                            host:
                              description: Changes the Host header.
                              nullable: true
                              properties:
                                fromPath:
                                  description: >-
                                    Derives the host from the path with a regular expression. Alternative to
                                    `value`.
                                  nullable: true
                                  properties:
                                    pattern:
                                      description: "An RE2 expression to find in the path. Required. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    substitution:
                                      description: "The replacement, in which `\\1` to `\\9` are the groups. Required. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                value:
                                  description: "The new host. Alternative to `fromPath`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            path:
                              description: Changes the path.
                              nullable: true
                              properties:
                                regex:
                                  description: Rewrites the path with a regular expression. Alternative to `rewritePrefix`.
                                  nullable: true
                                  properties:
                                    pattern:
                                      description: "An RE2 expression to find in the path. Required. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                    substitution:
                                      description: "The replacement, in which `\\1` to `\\9` are the groups. Required. Type: string."
                                      nullable: true
                                      x-kubernetes-preserve-unknown-fields: true
                                  x-kubernetes-preserve-unknown-fields: true
                                rewritePrefix:
                                  description: "Replaces the matched prefix. Needs `match.path.prefix`. Alternative to `regex`. Type: string."
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            requestHeaders:
                              description: Edits the headers of the request.
                              nullable: true
                              properties:
                                add:
                                  description: "The headers to add. Type: list of object."
                                  items:
                                    nullable: true
                                    properties:
                                      append:
                                        description: "Whether the value is added to existing ones instead of replacing them. Defaults to false. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      name:
                                        description: "The name of the header. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "The value. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                remove:
                                  description: "The headers to remove. Type: list of object."
                                  items:
                                    nullable: true
                                    properties:
                                      name:
                                        description: "The name of the header. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                            responseHeaders:
                              description: Edits the headers of the response.
                              nullable: true
                              properties:
                                add:
                                  description: "The headers to add. Type: list of object."
                                  items:
                                    nullable: true
                                    properties:
                                      append:
                                        description: "Whether the value is added to existing ones instead of replacing them. Defaults to false. Type: boolean."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      name:
                                        description: "The name of the header. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                      value:
                                        description: "The value. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                                remove:
                                  description: "The headers to remove. Type: list of object."
                                  items:
                                    nullable: true
                                    properties:
                                      name:
                                        description: "The name of the header. Required. Type: string."
                                        nullable: true
                                        x-kubernetes-preserve-unknown-fields: true
                                    x-kubernetes-preserve-unknown-fields: true
                                  nullable: true
                                  x-kubernetes-preserve-unknown-fields: true
                              x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-preserve-unknown-fields: true
                        split:
                          description: "Destinations that share the traffic by weight. Set either this or `destination`. Type: list of object."
                          items:
                            nullable: true
                            properties:
                              destination:
                                description: "The tags of the endpoints, including `kuma.io/service`. The value `*` keeps that of the outbound. Required. Type: map of string."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                              weight:
                                description: "The share of the traffic, relative to the other entries. 0 gets none. Required. Type: integer."
                                nullable: true
                                x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  loadBalancer:
                    description: How an endpoint is chosen. Defaults to round robin.
                    nullable: true
                    properties:
                      leastRequest:
                        description: >-
                          Prefers the endpoints with fewer active requests. Alternative to `roundRobin`,
                          `ringHash`, `random`, `maglev`.
                        nullable: true
                        properties:
                          choiceCount:
                            description: "The number of endpoints to compare. Defaults to 2. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      maglev:
                        description: >-
                          Uses consistent hashing with a Maglev table. Alternative to `roundRobin`,
                          `leastRequest`, `ringHash`, `random`.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      random:
                        description: >-
                          Picks an endpoint at random. Alternative to `roundRobin`, `leastRequest`,
                          `ringHash`, `maglev`.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                      ringHash:
                        description: >-
                          Uses consistent hashing on a ring. Alternative to `roundRobin`, `leastRequest`,
                          `random`, `maglev`.
                        nullable: true
                        properties:
                          hashFunction:
                            description: "`XX_HASH` or `MURMUR_HASH_2`. Required. Type: string."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          maxRingSize:
                            description: "The maximum number of entries in the ring. Defaults to 8,388,608. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                          minRingSize:
                            description: "The minimum number of entries in the ring. Defaults to 1,024. Type: integer."
                            nullable: true
                            x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-preserve-unknown-fields: true
                      roundRobin:
                        description: >-
                          Uses the endpoints in turn. Alternative to `leastRequest`, `ringHash`,
                          `random`, `maglev`.
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  split:
                    description: "Destinations that share the traffic by weight. Set either this or `destination`. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        destination:
                          description: "The tags of the endpoints, including `kuma.io/service`. The value `*` keeps that of the outbound. Required. Type: map of string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        weight:
                          description: "The share of the traffic, relative to the other entries. 0 gets none. Required. Type: integer."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              destinations:
                description: "The services that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              sources:
                description: "The sidecars that the policy applies to, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: traffictraces.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: TrafficTrace
    listKind: TrafficTraceList
    plural: traffictraces
    shortNames:
    - traffic-trace
    singular: traffictrace
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: TrafficTrace resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: Traces the HTTP requests of proxies.
            properties:
              conf:
                description: Where the spans go.
                nullable: true
                properties:
                  backend:
                    description: "The name of one of the Mesh's `tracing.backends`. Defaults to its `tracing.defaultBackend`. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              selectors:
                description: "The proxies that trace, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: virtualoutbounds.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: VirtualOutbound
    listKind: VirtualOutboundList
    plural: virtualoutbounds
    shortNames:
    - virtual-outbound
    singular: virtualoutbound
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: VirtualOutbound resource of the Torii control plane, compatible with Kuma.
        properties:
          mesh:
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
            type: string
          spec:
            description: >-
              Gives services further hostnames and ports, for sidecars with transparent
              proxying.
            properties:
              conf:
                description: The templates. Required.
                nullable: true
                properties:
                  host:
                    description: "The hostname, with parameters such as `{{.service}}`. Go's functions and conditions are not supported. Required. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  parameters:
                    description: "The tags that the templates use. One must have the `tagKey` `kuma.io/service`. Required. Type: list of object."
                    items:
                      nullable: true
                      properties:
                        name:
                          description: "The name in the templates, of letters and digits. Required. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                        tagKey:
                          description: "The tag that has the value. Defaults to `name`. Type: string."
                          nullable: true
                          x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  port:
                    description: "The port, as a number or a parameter. Required. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              selectors:
                description: "The services that get a hostname, by their tags. Required. Type: list of object."
                items:
                  nullable: true
                  properties:
                    match:
                      description: "Tags that must all be present, usually with `kuma.io/service`. The value `*` matches any value. Required. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    selectableFields:
    - jsonPath: .mesh
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloads.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Workload
    listKind: WorkloadList
    plural: workloads
    shortNames:
    - wl
    singular: workload
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .metadata.labels.kuma\.io/mesh
      name: Mesh
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Workload resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: >-
              A group of Dataplanes in a Kuma zone. It has no fields, and Torii only stores
              and syncs it.
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zoneegresses.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: ZoneEgress
    listKind: ZoneEgressList
    plural: zoneegresses
    shortNames:
    - ze
    singular: zoneegress
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: ZoneEgress resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: >-
              A proxy through which traffic leaves its zone, in meshes with
              `routing.zoneEgress`.
            properties:
              networking:
                description: The address and ports of the proxy. Required.
                nullable: true
                properties:
                  address:
                    description: "The address to listen on, which the proxies of the zone connect to. Required. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  admin:
                    description: Envoy's admin interface.
                    nullable: true
                    properties:
                      port:
                        description: "The port on 127.0.0.1, for `kuma-dp`. Defaults to 9901. `torii dp run` uses a Unix socket. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  port:
                    description: "The port to listen on. Required. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              zone:
                description: "The zone of the proxy. The control plane sets it. Type: string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zoneingresses.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: ZoneIngress
    listKind: ZoneIngressList
    plural: zoneingresses
    shortNames:
    - zi
    singular: zoneingress
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: ZoneIngress resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: A proxy through which other zones reach the services of its zone.
            properties:
              availableServices:
                description: "The services that other zones can reach. The zone writes this list. Type: list of object."
                items:
                  nullable: true
                  properties:
                    externalService:
                      description: "Whether it is an ExternalService of this zone. Type: boolean."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    instances:
                      description: "The number of instances, which gives the zone its share of the traffic. Type: integer."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    mesh:
                      description: "The mesh of the service. Type: string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                    tags:
                      description: "The tags of the instances, including `kuma.io/service`. Type: map of string."
                      nullable: true
                      x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-preserve-unknown-fields: true
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
              networking:
                description: The addresses and ports of the proxy. Required.
                nullable: true
                properties:
                  address:
                    description: "The address to listen on. Required. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  admin:
                    description: Envoy's admin interface.
                    nullable: true
                    properties:
                      port:
                        description: "The port on 127.0.0.1, for `kuma-dp`. Defaults to 9901. `torii dp run` uses a Unix socket. Type: integer."
                        nullable: true
                        x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-preserve-unknown-fields: true
                  advertisedAddress:
                    description: "The IP address or DNS name that other zones connect to, such as that of a load balancer. Without it, the ingress gets no traffic. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  advertisedPort:
                    description: "The port that other zones connect to. Set it together with `advertisedAddress`. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  port:
                    description: "The port to listen on. Required. Type: integer."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              zone:
                description: "The zone of the proxy. The control plane sets it. Type: string."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zones.kuma.io
spec:
  group: kuma.io
  names:
    categories:
    - kuma
    kind: Zone
    listKind: ZoneList
    plural: zones
    singular: zone
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - jsonPath: .status.served
      name: Served
      type: string
    - jsonPath: .status.conditions[?(@.type=="Served")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Zone resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            description: A zone that has connected to the global control plane.
            properties:
              drain:
                description: >-
                  Moves clients to other zones, while the zone keeps serving the requests that
                  arrive. Only Torii has this field.
                nullable: true
                properties:
                  closeConnectionsAfter:
                    description: "Time from the first failing health check until gateways ask clients to reconnect. Set it to at least the balancer's detection time plus the DNS TTL. Defaults to 2m, and is at most 24h. Type: duration."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  force:
                    description: "Drains the zone even if a hostname then has no healthy zone. Type: boolean."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                  reason:
                    description: "Shown in the status. At most 256 bytes. Type: string."
                    nullable: true
                    x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-preserve-unknown-fields: true
              enabled:
                description: "Whether other zones send traffic to this one. Defaults to true. Type: boolean."
                nullable: true
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            properties:
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              revision:
                description: Control plane revision at which this object was stored.
                format: int64
                type: integer
              served:
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        type: object
    served: true
    storage: true
    subresources:
      status: {}
