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
          Orders and renews a certificate with ACME's HTTP-01 challenge. The gateways
          whose listeners use the Secret answer the challenge on their HTTP listeners, which
          must be reachable on port 80.
        properties:
          spec:
            description: >-
              Orders and renews a certificate with ACME's HTTP-01 challenge. The gateways
              whose listeners use the Secret answer the challenge on their HTTP listeners, which
              must be reachable on port 80.
            properties:
              acceptTerms:
                description: Must be true, to accept the CA's terms of service.
                type: boolean
              caRef:
                description: >-
                  A ConfigMap with the key `ca.crt` that verifies the CA's server. Defaults to
                  the system's CAs.
                properties:
                  name:
                    description: Its name.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              directory:
                description: >-
                  The URL of the CA's directory, `letsencrypt` (the default) or
                  `letsencrypt-staging`.
                type: string
              dnsNames:
                description: The hostnames, without wildcards.
                items:
                  type: string
                type: array
              externalAccount:
                description: The account at the CA, if it requires one.
                properties:
                  keyId:
                    description: The key identifier from the CA.
                    type: string
                  secretRef:
                    description: The Secret with the MAC key, in base64url as the CA shows it.
                    properties:
                      key:
                        description: Key of the entry. May be omitted if there is only one.
                        type: string
                      name:
                        description: Name of the Secret or ConfigMap.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              mesh:
                description: Writes a Kuma Secret in this mesh instead, for a MeshGateway.
                type: string
              profile:
                description: A profile that the CA offers, such as `shortlived`.
                type: string
              secretName:
                description: >-
                  The TLS Secret to write, in the same namespace. A Secret that Torii did not
                  create is never changed.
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
          Requires credentials. Set exactly one of `jwt`, `oidc`, `apiKey`, `basic` and
          `none`.
        properties:
          spec:
            description: >-
              Requires credentials. Set exactly one of `jwt`, `oidc`, `apiKey`, `basic` and
              `none`.
            properties:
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
                      description: The place of an API key in a request. Set exactly one field.
                      properties:
                        cookie:
                          description: Name of a cookie.
                          type: string
                        header:
                          description: Name of a header.
                          type: string
                        query:
                          description: Name of a query parameter. Access logs may then contain the key.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  secretRef:
                    description: "A Secret with one entry per client: its name and its key."
                    properties:
                      name:
                        description: Its name.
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
                    description: The Secret with a file that `htpasswd -B` wrote.
                    properties:
                      key:
                        description: Key of the entry. May be omitted if there is only one.
                        type: string
                      name:
                        description: Name of the Secret or ConfigMap.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  userHeader:
                    description: The header in which backends receive the user's name. Defaults to `x-user`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              jwt:
                description: "Requires a JSON Web Token in the header `Authorization: Bearer`."
                properties:
                  claimToHeaders:
                    description: Claims that backends receive as headers.
                    items:
                      description: A claim that backends receive as a header.
                      properties:
                        claim:
                          description: The path of the claim, such as `[sub]` or `[realm_access, roles]`.
                          items:
                            type: string
                          type: array
                        header:
                          description: Name of the header. A client cannot set it.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  providers:
                    description: A token must be valid for one of these, and have an expiry.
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
                              description: Its name.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        issuer:
                          description: The claim `iss`, which must match exactly, including a trailing slash.
                          type: string
                        jwks:
                          description: >-
                            Where the keys are. By default, OpenID Connect discovery finds them from the
                            issuer's URL.
                          properties:
                            secretRef:
                              description: An entry of a Secret. It may also hold symmetric keys.
                              properties:
                                key:
                                  description: Key of the entry. May be omitted if there is only one.
                                  type: string
                                name:
                                  description: Name of the Secret or ConfigMap.
                                  type: string
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            url:
                              description: An `https://` URL, which each zone fetches every 30 s.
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
                  caRef:
                    description: >-
                      A ConfigMap with the key `ca.crt` that verifies the provider. Defaults to the
                      system's CAs.
                    properties:
                      name:
                        description: Its name.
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
                          description: The path of the claim, such as `[sub]` or `[realm_access, roles]`.
                          items:
                            type: string
                          type: array
                        header:
                          description: Name of the header. A client cannot set it.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  clientId:
                    description: The client ID that the provider has for the gateway.
                    type: string
                  clientSecretRef:
                    description: The Secret with the client secret.
                    properties:
                      key:
                        description: Key of the entry. May be omitted if there is only one.
                        type: string
                      name:
                        description: Name of the Secret or ConfigMap.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  forwardAccessToken:
                    description: "Whether backends receive the access token as `Authorization: Bearer`. Defaults to false."
                    type: boolean
                  issuer:
                    description: The URL of the provider, from which its endpoints and keys are discovered.
                    type: string
                  logoutPath:
                    description: The path that ends the session. Defaults to `/oauth2/logout`.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
                              as a list. `"true"` and `"false"` also match booleans.
                            items:
                              type: string
                            type: array
                          claim:
                            description: The path of the claim, such as `[groups]` or `[realm_access, roles]`.
                            items:
                              type: string
                            type: array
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
              external:
                description: A service that must allow each request.
                properties:
                  backendRef:
                    description: A Service, or a service of the mesh, as in the `backendRefs` of an HTTPRoute.
                    properties:
                      group:
                        description: Empty for a Service, or `kuma.io`.
                        type: string
                      kind:
                        description: "`Service` (the default), or `MeshService` or `ExternalService` in the group `kuma.io`."
                        type: string
                      name:
                        description: Name of the Service, or the `kuma.io/service` tag of a mesh service.
                        type: string
                      namespace:
                        description: Defaults to the namespace of the route. Another one needs a ReferenceGrant.
                        type: string
                      port:
                        description: The port of a Service.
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
                          Maximum size in bytes, up to 65535. A larger request gets 413, and 0 sends no
                          body.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
              maxRequestSize:
                description: A size such as `10Mi`. A larger request gets 413.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
          Sets how a gateway treats the connections of clients. A change drains the
          affected connections.
        properties:
          spec:
            description: >-
              Sets how a gateway treats the connections of clients. A change drains the
              affected connections.
            properties:
              clientAddress:
                description: Takes the client's address from a load balancer or CDN.
                properties:
                  forwardedForHops:
                    description: >-
                      The number of trusted proxies that append to `X-Forwarded-For`. Defaults to 1,
                      or to 0 with `proxyProtocol`.
                    type: integer
                  proxyProtocol:
                    description: >-
                      Whether every connection to the port starts with the PROXY protocol. Others are
                      closed.
                    type: boolean
                  trustedSources:
                    description: >-
                      The addresses or ranges from which they connect. No other client can state an
                      address.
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
                        description: Its name.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  forward:
                    description: Whether backends receive the certificate's details in `X-Forwarded-Client-Cert`.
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
                description: "What `%2F` and `%5C` in a path do: `Redirect` (the default), `Keep` or `Reject`."
                enum:
                - Redirect
                - Keep
                - Reject
                type: string
              headers:
                description: Limits and edits of request headers.
                properties:
                  forwarded:
                    description: "`Set` gives backends `X-Real-IP`, `X-Forwarded-Host` and `X-Forwarded-Port`, and is the default with `clientAddress`. `Remove` only removes those of untrusted clients."
                    enum:
                    - Remove
                    - Set
                    type: string
                  maxSize:
                    description: Maximum size of all headers, from 1Ki to 1Mi. Defaults to 60Ki.
                    x-kubernetes-int-or-string: true
                  underscores:
                    description: "What a name with an underscore does: `Reject` (the default), `Drop` or `Allow`."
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
              targetRefs:
                description: The Gateways or MeshGateways, or single listeners of them.
                items:
                  description: A gateway or route that a policy applies to.
                  properties:
                    group:
                      description: "`gateway.networking.k8s.io`, or `kuma.io` for Kuma's kinds. By default that of the kind."
                      type: string
                    kind:
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
              tls:
                description: The TLS versions.
                properties:
                  maxVersion:
                    description: Defaults to `"1.3"`.
                    enum:
                    - "1.2"
                    - "1.3"
                    type: string
                  minVersion:
                    description: Defaults to `"1.2"`.
                    enum:
                    - "1.2"
                    - "1.3"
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
                  The media types to compress. Defaults to HTML, CSS, JavaScript, JSON, XML, SVG
                  and plain text.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
                description: Origins such as `https://app.example.com`, `https://*.example.com` or `*`.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
                      description: At most 64 KiB.
                      properties:
                        configMapRef:
                          description: An entry of a ConfigMap.
                          properties:
                            key:
                              description: Key of the entry. May be omitted if there is only one.
                              type: string
                            name:
                              description: Name of the Secret or ConfigMap.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        inline:
                          description: The text itself.
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    contentType:
                      description: Defaults to `text/html`.
                      type: string
                    from:
                      description: "`Gateway` (the default) replaces only the gateway's own responses, and `Any` also a backend's."
                      enum:
                      - Gateway
                      - Any
                      type: string
                    statuses:
                      description: From 400 to 599.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
        description: GatewayParameters configures the Deployment and the Service of a Gateway.
        properties:
          spec:
            description: Desired pods and Service of the Gateways that reference this object.
            properties:
              podTemplate:
                description: Additional settings for the gateway pods.
                properties:
                  metadata:
                    description: Additional annotations and labels.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      labels:
                        additionalProperties:
                          type: string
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
                            format: int64
                            type: integer
                        type: object
                      serviceAccountName:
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
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  spec:
                    description: Fields of the Service's spec.
                    properties:
                      allocateLoadBalancerNodePorts:
                        description: Whether a `LoadBalancer` Service gets node ports.
                        type: boolean
                      externalTrafficPolicy:
                        description: "`Local` preserves client addresses. Requires the type `LoadBalancer` or `NodePort`."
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
            type: object
        type: object
    served: true
    storage: true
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
                    description: At most 4,096 bytes.
                    properties:
                      configMapRef:
                        description: An entry of a ConfigMap.
                        properties:
                          key:
                            description: Key of the entry. May be omitted if there is only one.
                            type: string
                          name:
                            description: Name of the Secret or ConfigMap.
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      inline:
                        description: The text itself.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  contentType:
                    description: Defaults to `text/plain`.
                    type: string
                  statusCode:
                    description: From 200 to 599. Defaults to 200.
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              pathRewrite:
                description: >-
                  Rewrites the path with a regular expression, in place of the rule's own path
                  rewrite.
                properties:
                  pattern:
                    description: An RE2 expression. Every match is replaced.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
              podTemplate:
                description: Additional settings for the gateway pods.
                properties:
                  metadata:
                    description: Additional annotations and labels.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      labels:
                        additionalProperties:
                          type: string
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
                            format: int64
                            type: integer
                        type: object
                      serviceAccountName:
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
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                    type: object
                  spec:
                    description: Fields of the Service's spec.
                    properties:
                      allocateLoadBalancerNodePorts:
                        description: Whether a `LoadBalancer` Service gets node ports.
                        type: boolean
                      externalTrafficPolicy:
                        description: "`Local` preserves client addresses. Requires the type `LoadBalancer` or `NodePort`."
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
    - gateway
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
              interval:
                description: From 1s to 24h. It starts with a client's first request.
                type: string
              key:
                description: >-
                  What identifies a client. Requests that lack a value share one counter, as all
                  do without a key.
                items:
                  description: One part of the key of a counter. Set exactly one field.
                  properties:
                    claim:
                      description: The path of a string claim of the verified token.
                      items:
                        type: string
                      type: array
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
                description: The number of requests that pass in each interval. The others get 429.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
                  The start of the cookie's name. A hash of the rule's backends follows. Defaults
                  to `torii-session`.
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
                      description: "`Gateway`, `ListenerSet`, `HTTPRoute`, `GRPCRoute`, `TLSRoute` or `TCPRoute` in the policy's namespace, or `MeshGateway`, `MeshGatewayRoute` or `MeshHTTPRoute`."
                      type: string
                    mesh:
                      description: The mesh of a Kuma target. Defaults to `default`.
                      type: string
                    name:
                      description: Name of the target.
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
