{{- /* The access to Secrets and workloads, which is granted in all namespaces or in each watched one. */}}
{{- define "torii.namespacedRules" }}
  # The certificates, credentials and pages that Gateways and policies reference.
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [get, list, watch]
{{- if ne (include "torii.mode" .) "global" }}
  - apiGroups: [""]
    resources: [pods]
    # `patch` removes the scheduling gate of an injected pod.
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch, delete]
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
  # For storing dataplane tokens in the proxies' namespaces.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, patch]
{{- end }}
{{- end }}
{{- $name := include "torii.controlPlaneName" . }}
{{- $runsProxies := ne (include "torii.mode" .) "global" }}
{{- $watched := include "torii.watchedNamespaces" . | fromJsonArray }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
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
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get, list, watch]
  # For the availability zones of the pods of the control plane and of gateways.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
    resourceNames: [{{ $name }}-{{ .Release.Namespace }}]
    verbs: [get, update]
{{- if $runsProxies }}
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
  {{- if include "torii.replacesKuma" . }}
  # Kuma's proxies authenticate with the tokens of their service accounts.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  {{- end }}
  {{- if and .Values.ingress.enabled (eq .Values.ingress.service.type "NodePort") }}
  # A zone ingress advertises the address of its node.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  {{- end }}
{{- end }}
{{- if not $watched }}
  {{- include "torii.namespacedRules" . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
rules:
  # Mesh secrets, the webhook's CA and the control plane's state are stored in this namespace.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [services]
    verbs: [get]
  # For the warning about replicas that share a node or an availability zone.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
{{- if eq (include "torii.mode" .) "standalone" }}
  # The active replica labels the pods for the Service, and one that is out of date deletes its own.
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch, delete]
{{- else }}
  # A node with an empty volume says so in an annotation, and reads those of the others.
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      {{- range until (int (include "torii.replicas" .)) }}
      - {{ $name }}-{{ . }}
      {{- end }}
    verbs: [get, patch]
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ $name }}]
    verbs: [get]
{{- end }}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
{{- range $namespace := $watched }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-{{ $.Release.Namespace }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
rules:
  {{- include "torii.namespacedRules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-{{ $.Release.Namespace }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-{{ $.Release.Namespace }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
