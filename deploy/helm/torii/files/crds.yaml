---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: circuitbreakers.kuma.io
spec:
  group: kuma.io
  names:
    kind: CircuitBreaker
    listKind: CircuitBreakerList
    plural: circuitbreakers
    singular: circuitbreaker
    categories:
    - kuma
    shortNames:
    - circuit-breaker
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: CircuitBreaker resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: dataplanes.kuma.io
spec:
  group: kuma.io
  names:
    kind: Dataplane
    listKind: DataplaneList
    plural: dataplanes
    singular: dataplane
    categories:
    - kuma
    shortNames:
    - dp
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Dataplane resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: externalservices.kuma.io
spec:
  group: kuma.io
  names:
    kind: ExternalService
    listKind: ExternalServiceList
    plural: externalservices
    singular: externalservice
    categories:
    - kuma
    shortNames:
    - external-service
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: ExternalService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: faultinjections.kuma.io
spec:
  group: kuma.io
  names:
    kind: FaultInjection
    listKind: FaultInjectionList
    plural: faultinjections
    singular: faultinjection
    categories:
    - kuma
    shortNames:
    - fault-injection
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: FaultInjection resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: healthchecks.kuma.io
spec:
  group: kuma.io
  names:
    kind: HealthCheck
    listKind: HealthCheckList
    plural: healthchecks
    singular: healthcheck
    categories:
    - kuma
    shortNames:
    - health-check
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: HealthCheck resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: hostnamegenerators.kuma.io
spec:
  group: kuma.io
  names:
    kind: HostnameGenerator
    listKind: HostnameGeneratorList
    plural: hostnamegenerators
    singular: hostnamegenerator
    categories:
    - kuma
    shortNames:
    - hg
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: HostnameGenerator resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshaccesslogs.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshAccessLog
    listKind: MeshAccessLogList
    plural: meshaccesslogs
    singular: meshaccesslog
    categories:
    - kuma
    shortNames:
    - mal
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshAccessLog resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshcircuitbreakers.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshCircuitBreaker
    listKind: MeshCircuitBreakerList
    plural: meshcircuitbreakers
    singular: meshcircuitbreaker
    categories:
    - kuma
    shortNames:
    - mcb
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshCircuitBreaker resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshes.kuma.io
spec:
  group: kuma.io
  names:
    kind: Mesh
    listKind: MeshList
    plural: meshes
    singular: mesh
    categories:
    - kuma
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Mesh resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshexternalservices.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshExternalService
    listKind: MeshExternalServiceList
    plural: meshexternalservices
    singular: meshexternalservice
    categories:
    - kuma
    shortNames:
    - extsvc
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshExternalService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshfaultinjections.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshFaultInjection
    listKind: MeshFaultInjectionList
    plural: meshfaultinjections
    singular: meshfaultinjection
    categories:
    - kuma
    shortNames:
    - mfi
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshFaultInjection resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgatewayinstances.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshGatewayInstance
    listKind: MeshGatewayInstanceList
    plural: meshgatewayinstances
    singular: meshgatewayinstance
    categories:
    - kuma
    shortNames:
    - mgi
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshGatewayInstance manages a Deployment and a Service that serve a MeshGateway.
        properties:
          spec:
            type: object
            properties:
              tags:
                type: object
                additionalProperties:
                  type: string
                description: >-
                  Tags of the gateway proxies, which a MeshGateway uses to select them.
                  `kuma.io/service` defaults to `NAME_NAMESPACE_svc`.
              replicas:
                type: integer
                format: int32
                minimum: 1
                description: >-
                  Number of gateway pods. If unset, one pod runs unless an autoscaler changes the
                  count.
              serviceType:
                type: string
                enum:
                - LoadBalancer
                - ClusterIP
                - NodePort
                default: LoadBalancer
                description: Type of the Service that exposes the gateway pods.
              resources:
                type: object
                description: Resource requests and limits of the gateway container. Replaces the defaults.
                properties:
                  claims:
                    type: array
                    x-kubernetes-list-type: map
                    x-kubernetes-list-map-keys:
                    - name
                    items:
                      type: object
                      required:
                      - name
                      properties:
                        name:
                          type: string
                        request:
                          type: string
                  limits:
                    type: object
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                  requests:
                    type: object
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: >-
                        ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
              serviceTemplate:
                type: object
                description: Additional settings for the Service.
                properties:
                  metadata:
                    type: object
                    properties:
                      annotations:
                        type: object
                        additionalProperties:
                          type: string
                      labels:
                        type: object
                        additionalProperties:
                          type: string
                  spec:
                    type: object
                    properties:
                      loadBalancerIP:
                        type: string
                      ipFamilyPolicy:
                        type: string
                        enum:
                        - SingleStack
                        - PreferDualStack
                        - RequireDualStack
              podTemplate:
                type: object
                description: Additional settings for the gateway pods.
                properties:
                  metadata:
                    type: object
                    properties:
                      annotations:
                        type: object
                        additionalProperties:
                          type: string
                      labels:
                        type: object
                        additionalProperties:
                          type: string
                  spec:
                    type: object
                    properties:
                      serviceAccountName:
                        type: string
                      securityContext:
                        type: object
                        properties:
                          fsGroup:
                            type: integer
                            format: int64
                      container:
                        type: object
                        properties:
                          securityContext:
                            type: object
                            properties:
                              readOnlyRootFilesystem:
                                type: boolean
          status:
            type: object
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              loadBalancer:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                description: Load balancer status, copied from the Service.
              gateway:
                type: string
                description: Name of the MeshGateway that this instance serves.
              address:
                type: string
                description: Address at which clients reach the gateway.
              serving:
                type: string
                description: Number of ready pods out of the desired number, e.g. `2/3`.
              replicas:
                type: integer
                format: int32
                description: Current number of pods.
              selector:
                type: string
                description: Label selector of the pods, used by autoscalers.
    subresources:
      status: {}
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
        labelSelectorPath: .status.selector
    additionalPrinterColumns:
    - name: Gateway
      type: string
      jsonPath: .status.gateway
    - name: Address
      type: string
      jsonPath: .status.address
    - name: Serving
      type: string
      jsonPath: .status.serving
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgatewayroutes.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshGatewayRoute
    listKind: MeshGatewayRouteList
    plural: meshgatewayroutes
    singular: meshgatewayroute
    categories:
    - kuma
    shortNames:
    - mgr
    - route
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshGatewayRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshgateways.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshGateway
    listKind: MeshGatewayList
    plural: meshgateways
    singular: meshgateway
    categories:
    - kuma
    shortNames:
    - mgw
    - gateway
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshGateway resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshhealthchecks.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshHealthCheck
    listKind: MeshHealthCheckList
    plural: meshhealthchecks
    singular: meshhealthcheck
    categories:
    - kuma
    shortNames:
    - mhc
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshHealthCheck resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshhttproutes.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshHTTPRoute
    listKind: MeshHTTPRouteList
    plural: meshhttproutes
    singular: meshhttproute
    categories:
    - kuma
    shortNames:
    - mhttpr
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshHTTPRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshidentities.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshIdentity
    listKind: MeshIdentityList
    plural: meshidentities
    singular: meshidentity
    categories:
    - kuma
    shortNames:
    - mid
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshIdentity resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshloadbalancingstrategies.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshLoadBalancingStrategy
    listKind: MeshLoadBalancingStrategyList
    plural: meshloadbalancingstrategies
    singular: meshloadbalancingstrategy
    categories:
    - kuma
    shortNames:
    - mlbs
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: >-
          MeshLoadBalancingStrategy resource of the Torii control plane, compatible with
          Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshmetrics.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshMetric
    listKind: MeshMetricList
    plural: meshmetrics
    singular: meshmetric
    categories:
    - kuma
    shortNames:
    - mm
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshMetric resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshmultizoneservices.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshMultiZoneService
    listKind: MeshMultiZoneServiceList
    plural: meshmultizoneservices
    singular: meshmultizoneservice
    categories:
    - kuma
    shortNames:
    - mzsvc
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshMultiZoneService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshopentelemetrybackends.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshOpenTelemetryBackend
    listKind: MeshOpenTelemetryBackendList
    plural: meshopentelemetrybackends
    singular: meshopentelemetrybackend
    categories:
    - kuma
    shortNames:
    - motb
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: >-
          MeshOpenTelemetryBackend resource of the Torii control plane, compatible with
          Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshpassthroughs.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshPassthrough
    listKind: MeshPassthroughList
    plural: meshpassthroughs
    singular: meshpassthrough
    categories:
    - kuma
    shortNames:
    - mp
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshPassthrough resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshproxypatches.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshProxyPatch
    listKind: MeshProxyPatchList
    plural: meshproxypatches
    singular: meshproxypatch
    categories:
    - kuma
    shortNames:
    - mpp
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshProxyPatch resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshratelimits.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshRateLimit
    listKind: MeshRateLimitList
    plural: meshratelimits
    singular: meshratelimit
    categories:
    - kuma
    shortNames:
    - mrl
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshRateLimit resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshretries.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshRetry
    listKind: MeshRetryList
    plural: meshretries
    singular: meshretry
    categories:
    - kuma
    shortNames:
    - mr
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshRetry resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshservices.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshService
    listKind: MeshServiceList
    plural: meshservices
    singular: meshservice
    categories:
    - kuma
    shortNames:
    - msvc
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshService resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtcproutes.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshTCPRoute
    listKind: MeshTCPRouteList
    plural: meshtcproutes
    singular: meshtcproute
    categories:
    - kuma
    shortNames:
    - mtcpr
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshTCPRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtimeouts.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshTimeout
    listKind: MeshTimeoutList
    plural: meshtimeouts
    singular: meshtimeout
    categories:
    - kuma
    shortNames:
    - mt
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshTimeout resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtlses.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshTLS
    listKind: MeshTLSList
    plural: meshtlses
    singular: meshtls
    categories:
    - kuma
    shortNames:
    - mtls
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshTLS resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtraces.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshTrace
    listKind: MeshTraceList
    plural: meshtraces
    singular: meshtrace
    categories:
    - kuma
    shortNames:
    - mtr
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshTrace resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtrafficpermissions.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshTrafficPermission
    listKind: MeshTrafficPermissionList
    plural: meshtrafficpermissions
    singular: meshtrafficpermission
    categories:
    - kuma
    shortNames:
    - mtp
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshTrafficPermission resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshtrusts.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshTrust
    listKind: MeshTrustList
    plural: meshtrusts
    singular: meshtrust
    categories:
    - kuma
    shortNames:
    - mtrust
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshTrust resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshzoneaddresses.kuma.io
spec:
  group: kuma.io
  names:
    kind: MeshZoneAddress
    listKind: MeshZoneAddressList
    plural: meshzoneaddresses
    singular: meshzoneaddress
    categories:
    - kuma
    shortNames:
    - mza
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: MeshZoneAddress resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: proxytemplates.kuma.io
spec:
  group: kuma.io
  names:
    kind: ProxyTemplate
    listKind: ProxyTemplateList
    plural: proxytemplates
    singular: proxytemplate
    categories:
    - kuma
    shortNames:
    - proxy-template
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: ProxyTemplate resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ratelimits.kuma.io
spec:
  group: kuma.io
  names:
    kind: RateLimit
    listKind: RateLimitList
    plural: ratelimits
    singular: ratelimit
    categories:
    - kuma
    shortNames:
    - rate-limit
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: RateLimit resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: retries.kuma.io
spec:
  group: kuma.io
  names:
    kind: Retry
    listKind: RetryList
    plural: retries
    singular: retry
    categories:
    - kuma
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Retry resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: timeouts.kuma.io
spec:
  group: kuma.io
  names:
    kind: Timeout
    listKind: TimeoutList
    plural: timeouts
    singular: timeout
    categories:
    - kuma
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Timeout resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trafficlogs.kuma.io
spec:
  group: kuma.io
  names:
    kind: TrafficLog
    listKind: TrafficLogList
    plural: trafficlogs
    singular: trafficlog
    categories:
    - kuma
    shortNames:
    - traffic-log
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: TrafficLog resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trafficpermissions.kuma.io
spec:
  group: kuma.io
  names:
    kind: TrafficPermission
    listKind: TrafficPermissionList
    plural: trafficpermissions
    singular: trafficpermission
    categories:
    - kuma
    shortNames:
    - traffic-permission
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: TrafficPermission resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: trafficroutes.kuma.io
spec:
  group: kuma.io
  names:
    kind: TrafficRoute
    listKind: TrafficRouteList
    plural: trafficroutes
    singular: trafficroute
    categories:
    - kuma
    shortNames:
    - traffic-route
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: TrafficRoute resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: traffictraces.kuma.io
spec:
  group: kuma.io
  names:
    kind: TrafficTrace
    listKind: TrafficTraceList
    plural: traffictraces
    singular: traffictrace
    categories:
    - kuma
    shortNames:
    - traffic-trace
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: TrafficTrace resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: virtualoutbounds.kuma.io
spec:
  group: kuma.io
  names:
    kind: VirtualOutbound
    listKind: VirtualOutboundList
    plural: virtualoutbounds
    singular: virtualoutbound
    categories:
    - kuma
    shortNames:
    - virtual-outbound
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: VirtualOutbound resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
          mesh:
            type: string
            description: Name of the mesh that this resource belongs to. Defaults to `default`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    selectableFields:
    - jsonPath: .mesh
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloads.kuma.io
spec:
  group: kuma.io
  names:
    kind: Workload
    listKind: WorkloadList
    plural: workloads
    singular: workload
    categories:
    - kuma
    shortNames:
    - wl
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Workload resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Mesh
      type: string
      jsonPath: .metadata.labels.kuma\.io/mesh
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zoneegresses.kuma.io
spec:
  group: kuma.io
  names:
    kind: ZoneEgress
    listKind: ZoneEgressList
    plural: zoneegresses
    singular: zoneegress
    categories:
    - kuma
    shortNames:
    - ze
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: ZoneEgress resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zoneingresses.kuma.io
spec:
  group: kuma.io
  names:
    kind: ZoneIngress
    listKind: ZoneIngressList
    plural: zoneingresses
    singular: zoneingress
    categories:
    - kuma
    shortNames:
    - zi
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: ZoneIngress resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: zones.kuma.io
spec:
  group: kuma.io
  names:
    kind: Zone
    listKind: ZoneList
    plural: zones
    singular: zone
    categories:
    - kuma
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Zone resource of the Torii control plane, compatible with Kuma.
        properties:
          spec:
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            type: object
            x-kubernetes-preserve-unknown-fields: true
            properties:
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  properties:
                    lastTransitionTime:
                      type: string
                      format: date-time
                    message:
                      type: string
                      maxLength: 32768
                    observedGeneration:
                      type: integer
                      format: int64
                      minimum: 0
                    reason:
                      type: string
                      minLength: 1
                      maxLength: 1024
                    status:
                      type: string
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                    type:
                      type: string
                      maxLength: 316
              revision:
                type: integer
                format: int64
                description: Control plane revision at which this object was stored.
              served:
                type: string
                description: Number of proxies that serve this resource out of those expected to, e.g. `2/3`.
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Accepted
      type: string
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
    - name: Served
      type: string
      jsonPath: .status.served
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Served")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
