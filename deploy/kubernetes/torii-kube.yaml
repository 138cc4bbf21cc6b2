# RBAC rules, Service and admission checks for running `torii-kube run` without the Helm chart. Install the CRDs from
# `torii-kube crds` as well. The pod that runs `torii-kube` and the control plane must have
# `serviceAccountName: torii-kube` and the label `app: torii-kube`.
apiVersion: v1
kind: Namespace
metadata:
  name: torii-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: torii-kube
  namespace: torii-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: torii-kube
rules:
  - apiGroups: [kuma.io, torii.io]
    resources: ["*"]
    verbs: [get, list, watch]
  - apiGroups: [kuma.io, torii.io]
    resources: ["*/status"]
    verbs: [patch]
  - apiGroups: [gateway.networking.k8s.io]
    resources:
      [gatewayclasses, gateways, listenersets, httproutes, grpcroutes, tlsroutes, tcproutes, udproutes, referencegrants, backendtlspolicies]
    verbs: [get, list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: ["*/status"]
    verbs: [patch]
  # For finding out which kinds of Gateway API and which edge policies are installed.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get, list, watch]
  # The certificates that Gateways and BackendTLSPolicies reference.
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [get, list, watch]
  # Clusters with the OwnerReferencesPermissionEnforcement admission plugin require this to create owned objects.
  - apiGroups: [kuma.io]
    resources: [meshgatewayinstances/finalizers]
    verbs: [update]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways/finalizers]
    verbs: [update]
  # For the read-only copies of global Gateways.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways]
    verbs: [create, update, delete]
  - apiGroups: [""]
    resources: [namespaces, pods]
    verbs: [get, list, watch]
  # For removing the scheduling gate of an injected pod once its token exists.
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
  # For --ingress-service, if that Service has the type NodePort, and for the availability zones of --stateful-set.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch, delete]
  # For Services without a selector.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [deployments, daemonsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  # For `accessLog` in GatewayParameters.
  - apiGroups: [kuma.io]
    resources: [meshaccesslogs]
    verbs: [create, patch, delete]
  # For storing dataplane tokens in the gateways' namespaces.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, patch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
    resourceNames: [torii-kube]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: torii-kube
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: torii-kube
subjects:
  - kind: ServiceAccount
    name: torii-kube
    namespace: torii-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: torii-kube
  namespace: torii-system
rules:
  # Mesh secrets and the webhook's CA are stored in this namespace.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: torii-kube
  namespace: torii-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: torii-kube
subjects:
  - kind: ServiceAccount
    name: torii-kube
    namespace: torii-system
---
apiVersion: v1
kind: Service
metadata:
  name: torii-kube
  namespace: torii-system
spec:
  selector:
    app: torii-kube
  ports:
    - name: webhook
      port: 443
      targetPort: 5443
---
# Rejects invalid objects at admission. `torii-kube` sets the caBundle. While the webhook is unavailable, objects are
# admitted and validation errors appear in their status.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: torii-kube
webhooks:
  - name: validate.torii.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service:
        name: torii-kube
        namespace: torii-system
        path: /validate
    rules:
      - apiGroups: [kuma.io, torii.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: ["*"]
      # Only to keep protected requests from opening. Nothing else about these objects is checked.
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE, DELETE]
        resources: [gateways, grpcroutes, httproutes, listenersets, tcproutes, tlsroutes]
---
# With `externalTrafficPolicy: Cluster`, a proxy would check a node's address in place of its client's. `torii-kube` tells the
# proxies before it makes that change. The API server enforces this itself, so it also holds while Torii is down.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: torii-kube
spec:
  matchConstraints:
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [services] }
    objectSelector:
      matchLabels: { app.kubernetes.io/managed-by: torii-kube }
  validations:
    - expression: >-
        object.spec.?externalTrafficPolicy.orValue('') != 'Cluster' ||
        oldObject != null && oldObject.spec.?externalTrafficPolicy.orValue('') == 'Cluster' ||
        request.userInfo.username == 'system:serviceaccount:torii-system:torii-kube'
      message: >-
        externalTrafficPolicy: Cluster would hide the addresses of clients from this gateway, and open its address rules. Use Local, or set
        serviceTemplate.spec.externalTrafficPolicy in its GatewayParameters or MeshGatewayInstance
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: torii-kube
spec:
  policyName: torii-kube
  validationActions: [Deny]
---
# Injects sidecars into new pods. While the webhook is unavailable, pods that need a sidecar cannot be created.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: torii-kube
webhooks:
  - name: namespace.inject.torii.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 10
    clientConfig:
      service: &service
        name: torii-kube
        namespace: torii-system
        path: /inject
    rules: &pods
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    namespaceSelector:
      matchExpressions:
        - { key: kubernetes.io/metadata.name, operator: NotIn, values: [torii-system, kube-system] }
        - { key: kuma.io/sidecar-injection, operator: In, values: [enabled, "true", "yes"] }
    objectSelector:
      matchExpressions:
        - { key: kuma.io/sidecar-injection, operator: DoesNotExist }
  - name: pod.inject.torii.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 10
    clientConfig:
      service: *service
    rules: *pods
    namespaceSelector:
      matchExpressions:
        - { key: kubernetes.io/metadata.name, operator: NotIn, values: [torii-system, kube-system] }
    objectSelector:
      matchExpressions:
        - { key: kuma.io/sidecar-injection, operator: Exists }
        - { key: kuma.io/sidecar-injection, operator: NotIn, values: [disabled, "false", "no"] }
