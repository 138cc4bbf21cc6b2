# What Kuma generates for inputs.yaml, written by hand after gateway-xds and Kuma's golden cases. Resources are sorted by
# name. Fields in differences.rs are left out. Never update this file from Torii's output.
listeners:
  - name: front:HTTP:8000
    address: {socketAddress: {address: 192.0.2.1, portValue: 8000}}
    trafficDirection: INBOUND
    enableReusePort: true
    perConnectionBufferLimitBytes: 32768
    filterChains:
      - filters:
          - name: envoy.filters.network.http_connection_manager
            typedConfig:
              statPrefix: front
              serverName: Kuma Gateway
              useRemoteAddress: true
              normalizePath: true
              mergeSlashes: true
              pathWithEscapedSlashesAction: UNESCAPE_AND_REDIRECT
              commonHttpProtocolOptions: {headersWithUnderscoresAction: REJECT_REQUEST}
              rds: {routeConfigName: "front:HTTP:8000:*", configSource: &ads {ads: {}, resourceApiVersion: V3}}
  - name: front:TLS:8443
    address: {socketAddress: {address: 192.0.2.1, portValue: 8443}}
    listenerFilters: [{name: envoy.filters.listener.tls_inspector}]
    filterChains:
      - filterChainMatch: {serverNames: [pay.example], transportProtocol: tls}
        filters: [{name: envoy.filters.network.tcp_proxy, typedConfig: {statPrefix: front, maxConnectAttempts: 5}}]
        transportSocket:
          typedConfig:
            requireClientCertificate: false
            commonTlsContext:
              tlsParams: {tlsMinimumProtocolVersion: TLSv1_2}
              tlsCertificateSdsSecretConfigs: [{name: "cert.rsa:secret:pay-cert", sdsConfig: *ads}]

routes:
  - name: front:HTTP:8000:*
    ignorePortInHostMatching: true
    validateClusters: false
    virtualHosts:
      - domains: [shop.example]
        # Exact paths come first. A prefix matches whole segments, so it becomes an exact path and a prefix.
        routes:
          - match:
              path: /checkout
              headers:
                - {name: ":method", stringMatch: {exact: POST}}
                - {name: x-beta, stringMatch: {safeRegex: {regex: y.*}}}
            redirect: {schemeRedirect: https, hostRedirect: pay.example, portRedirect: 8443, responseCode: FOUND}
          - match: {path: /stock}
            route:
              regexRewrite: {pattern: {regex: .*}, substitution: /v2}
              timeout: 40s
              weightedClusters: &stock
                clusters:
                  - name: stock-HASH
                    weight: 1
                    requestHeadersToAdd: [{header: {key: x-kuma-tags, value: "&kuma.io/service=front&"}}]
          - match: {prefix: /stock/}
            route: {prefixRewrite: /v2/, timeout: 40s, weightedClusters: *stock}
          # Kuma capitalizes the names of added headers.
          - match: {prefix: /}
            responseHeadersToAdd: [{header: {key: X-Shop, value: open}, appendAction: OVERWRITE_IF_EXISTS_OR_ADD}]
            route:
              clusterNotFoundResponseCode: INTERNAL_SERVER_ERROR
              weightedClusters: {clusters: [{name: cart-HASH, weight: 9}, {name: stock-HASH, weight: 1}]}
      - domains: ["*"]
        routes: [{match: {prefix: /}, directResponse: {status: 404}}]

clusters:
  - name: bank-HASH
    type: STRICT_DNS
    dnsLookupFamily: V4_ONLY
    loadAssignment:
      endpoints: [{lbEndpoints: [{endpoint: {address: {socketAddress: {address: bank.example, portValue: 443}}}}]}]
  - {name: cart-HASH, type: EDS, edsClusterConfig: {edsConfig: *ads}, perConnectionBufferLimitBytes: 32768}
  - {name: stock-HASH, type: EDS, connectTimeout: 3s}

endpoints:
  - clusterName: cart-HASH
    endpoints:
      - lbEndpoints:
          - endpoint: {address: {socketAddress: {address: 192.0.2.10, portValue: 7000}}}
            loadBalancingWeight: 1
            metadata: {filterMetadata: {envoy.lb: {kuma.io/protocol: http}}}
  - clusterName: stock-HASH
    endpoints: [{lbEndpoints: [{endpoint: {address: {socketAddress: {address: 192.0.2.20, portValue: 7000}}}}]}]

secrets: [{name: "cert.rsa:secret:pay-cert", tlsCertificate: {certificateChain: {}, privateKey: {}}}]

runtimes: [{name: gateway.listeners, layer: {}}]
