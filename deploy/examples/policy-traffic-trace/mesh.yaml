type: Mesh
name: default
tracing:
  defaultBackend: zipkin
  backends:
  - name: zipkin
    type: zipkin
    # Percentage of requests to trace.
    sampling: 100
    conf:
      url: http://127.0.0.1:9411/api/v2/spans
  - name: datadog
    type: datadog
    conf:
      address: 127.0.0.1
      port: 8126
