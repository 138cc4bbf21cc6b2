# The RPCs that a Kuma 2.13 zone opens beside KDS (kds §8), and `kumactl inspect` at the global. The zone has the
# Dataplanes of kds.yaml.

rpcs:
  # The interval is present and zero, so the zone keeps its own.
  - rpc: HealthCheck
    dir: server->client
    type: kuma.mesh.v1alpha1.ZoneHealthCheckResponse
    messages: [{interval: 0s}]
    wire: 0a 00

  # The global sends requests on the response stream. It uses the name that the Dataplane has in the zone.
  - rpc: StreamXDSConfigs
    dir: server->client
    type: kuma.mesh.v1alpha1.XDSConfigRequest
    messages: [{requestId: id, resourceType: Dataplane, resourceName: gw-east, resourceMesh: default}]
    wire: 0a 02 6964  12 09 44617461706c616e65  1a 07 67772d65617374  22 07 64656661756c74
  - rpc: StreamXDSConfigs
    dir: client->server
    type: kuma.mesh.v1alpha1.XDSConfigResponse
    # {"configs":[]}
    messages: [{requestId: id, config: eyJjb25maWdzIjpbXX0=}]
    wire: 0a 02 6964  1a 0e 7b22636f6e66696773223a5b5d7d

config-dump:
  - request: GET /meshes/default/dataplanes/gw-east-72c7xz24x47zvwf4/xds?include_eds=false
    status: 200
    response: {configs: []}

inspect:
  - request: PUT /meshes/default/meshgateways/front
    body:
      type: MeshGateway
      mesh: default
      name: front
      selectors: [{match: {kuma.io/service: edge-gateway}}]
      conf: {listeners: [{port: 8000, protocol: HTTP}]}
    status: 201
    response: {}
  - request: PUT /meshes/default/meshgatewayroutes/shop
    body:
      type: MeshGatewayRoute
      mesh: default
      name: shop
      selectors: [{match: {kuma.io/service: edge-gateway}}]
      conf:
        http:
          rules:
            - matches: [{path: {match: PREFIX, value: /}}]
              backends: [{destination: {kuma.io/service: blue}}]
    status: 201
    response: {}
  - request: PUT /meshes/default/timeouts/slow
    body:
      type: Timeout
      mesh: default
      name: slow
      sources: [{match: {kuma.io/service: edge-gateway}}]
      destinations: [{match: {kuma.io/service: blue}}]
      conf: {connectTimeout: 9s}
    status: 201
    response: {}

  - request: GET /meshes/default/meshgateways/front/dataplanes
    status: 200
    response: {total: 1, items: [{dataplane: {mesh: default, name: gw-east-72c7xz24x47zvwf4}}]}
  - request: GET /meshes/default/timeouts/slow/dataplanes
    status: 200
    response:
      total: 1
      items:
        - kind: MeshGatewayDataplane
          dataplane: {mesh: default, name: gw-east-72c7xz24x47zvwf4}
          gateway: {mesh: default, name: front}
          listeners:
            - port: 8000
              protocol: HTTP
              hosts: [{hostName: "*", routes: [{route: shop, destinations: [{kuma.io/service: blue}]}]}]
