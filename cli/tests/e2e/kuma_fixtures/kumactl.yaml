# Requests of kumactl 2.13 and the responses of a Kuma global control plane.

# kumactl starts every command with this request.
handshake:
  - {request: GET /, status: 200, response: {product: Kuma}}

resources:
  # `kumactl apply` reads the resource first, and sends zero timestamps and the KRI.
  - request: GET /meshes/shop
    status: 404
    response: &not-found
      {type: /std-errors, status: 404, title: Could not retrieve a resource, detail: Not found, details: Not found}
  - request: PUT /meshes/shop
    body: &mesh
      type: Mesh
      name: shop
      creationTime: &zero "0001-01-01T00:00:00Z"
      modificationTime: *zero
      kri: kri_m____shop_
      mtls: {enabledBackend: main, backends: [{name: main, type: builtin}]}
    status: 201
    response: {}
  - {request: PUT /meshes/shop, body: *mesh, status: 200, response: {}}
  - {request: GET /meshes/shop, status: 200, response: *mesh}

  # Older kinds have their fields at the top level and no KRI. Kuma adds the mesh label, and omits default values
  # such as the EXACT match.
  - request: PUT /meshes/shop/meshgatewayroutes/cart
    body:
      type: MeshGatewayRoute
      mesh: shop
      name: cart
      creationTime: *zero
      modificationTime: *zero
      selectors: &selectors [{match: {kuma.io/service: front}}]
      conf:
        http:
          rules:
            - matches: [{path: {match: EXACT, value: /cart}, method: POST, queryParameters: [{name: item, value: tea}]}]
              backends: [{weight: 3, destination: {kuma.io/service: cart}}]
    status: 201
    response: {}
  - request: GET /meshes/shop/meshgatewayroutes
    status: 200
    response:
      total: 1
      next: null
      items:
        - type: MeshGatewayRoute
          mesh: shop
          name: cart
          creationTime: *zero
          modificationTime: *zero
          labels: {kuma.io/mesh: shop}
          selectors: *selectors
          conf: &conf
            http:
              rules:
                - matches: [{path: {value: /cart}, method: POST, queryParameters: [{name: item, value: tea}]}]
                  backends: [{weight: 3, destination: {kuma.io/service: cart}}]
  - request: GET /meshes/shop/meshgatewayroutes/cart?format=kubernetes
    status: 200
    response:
      apiVersion: kuma.io/v1alpha1
      kind: MeshGatewayRoute
      mesh: shop
      # Kuma leaves out the labels here. Torii keeps them, so that an export does not lose labels such as torii.io/zones.
      metadata: {name: cart, creationTimestamp: *zero, labels: {kuma.io/mesh: shop}}
      spec: {selectors: *selectors, conf: *conf}

  # Newer kinds have a `spec` and a KRI.
  - request: PUT /meshes/shop/meshtimeouts/patient
    body:
      type: MeshTimeout
      mesh: shop
      name: patient
      creationTime: *zero
      modificationTime: *zero
      kri: kri_mt_shop___patient_
      spec: &timeout {targetRef: {kind: Mesh}, to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 45s}}]}
    status: 201
    response: {}
  - request: GET /meshes/shop/meshtimeouts/patient
    status: 200
    response:
      type: MeshTimeout
      mesh: shop
      name: patient
      creationTime: *zero
      modificationTime: *zero
      labels: {kuma.io/mesh: shop}
      kri: kri_mt_shop___patient_
      spec: *timeout

  # Errors repeat `detail` as `details` and `invalid_parameters` as `causes`, which older versions of kumactl read.
  - request: GET /meshes/shop/meshgatewayroutes?size=1001
    status: 400
    response:
      type: /std-errors
      status: 400
      title: Could not retrieve resources
      detail: Invalid page size
      details: Invalid page size
      invalid_parameters: [{field: size, reason: &size invalid page size of 1001. Maximum page size is 1000}]
      causes: [{field: size, message: *size}]
  - request: GET /meshes/missing/meshgatewayroutes
    status: 404
    response: {type: /std-errors, status: 404, title: Failed to retrieve Mesh, detail: Not found, details: Not found}

  - {request: DELETE /meshes/shop/meshgatewayroutes/cart, status: 200, response: {}}
  - {request: GET /meshes/shop/meshgatewayroutes/cart, status: 404, response: *not-found}
  - request: DELETE /meshes/shop/meshgatewayroutes/cart
    status: 404
    response: {type: /std-errors, status: 404, title: Could not delete a resource, detail: Not found, details: Not found}

# Kuma's own claims are capitalized and present even if empty. A token is valid from 5 seconds before it was issued.
tokens:
  - request: POST /tokens/dataplane
    body: {name: cart-1, mesh: default, tags: {}, type: "", workload: "", validFor: 1h0m0s}
    status: 200
    token: {Name: cart-1, Mesh: default, Tags: {}, Type: "", Workload: "", nbf: 0, iat: 0, exp: 3605, jti: ID}
  - request: POST /tokens/dataplane
    body: {name: "", mesh: default, tags: {kuma.io/service: [cart, stock]}, type: dataplane, workload: "", validFor: 1h30m0s}
    status: 200
    token: {Name: "", Mesh: default, Tags: {kuma.io/service: [cart, stock]}, Type: dataplane, Workload: "", nbf: 0, iat: 0, exp: 5405, jti: ID}
  - request: POST /tokens/zone
    body: {zone: east, scope: [ingress], validFor: 10m0s}
    status: 200
    token: {Zone: east, Scope: [ingress], nbf: 0, iat: 0, exp: 605, jti: ID}
  - request: POST /tokens/zone
    body: {zone: west, scope: [ingress, egress], validFor: 720h0m0s}
    status: 200
    token: {Zone: west, Scope: [ingress, egress], nbf: 0, iat: 0, exp: 2592005, jti: ID}
  - request: POST /tokens/user
    body: {name: ann, groups: [sre], validFor: 8h0m0s}
    status: 200
    token: {Name: ann, Groups: [sre], nbf: 0, iat: 0, exp: 28805, jti: ID}
  - request: POST /tokens/user
    body: {name: bob, groups: [sre, shop], validFor: 1m30s}
    status: 200
    token: {Name: bob, Groups: [sre, shop], nbf: 0, iat: 0, exp: 95, jti: ID}
