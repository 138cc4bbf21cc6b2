{{- if and .Values.gatewayApi.parameters (not .Values.gatewayApi.createClasses) }}
{{- fail "gatewayApi.parameters requires gatewayApi.createClasses. Set spec.parametersRef of your own class instead" }}
{{- end }}
{{- if and .Values.gatewayApi.createClasses (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass") }}
{{- /* One class per release, so that a global control plane and a zone can share a cluster. */}}
{{- $isGlobal := eq (include "torii.mode" .) "global" }}
{{- with .Values.gatewayApi.parameters }}
{{- if $isGlobal }}
{{- fail "gatewayApi.parameters has no effect in global mode, which runs no gateways. Set it in each zone" }}
{{- end }}
apiVersion: torii.io/v1alpha1
kind: GatewayParameters
metadata:
  name: torii
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
  {{- if not ($.Capabilities.APIVersions.Has "torii.io/v1alpha1/GatewayParameters") }}
  # Only a hook can use a CRD of the same release, once `--wait` has seen it established. With the other two
  # annotations, the next upgrade adopts the object.
  annotations:
    helm.sh/hook: post-install,post-upgrade
    meta.helm.sh/release-name: {{ $.Release.Name | quote }}
    meta.helm.sh/release-namespace: {{ $.Release.Namespace | quote }}
  {{- end }}
spec: {{- toYaml . | nindent 2 }}
---
{{- end }}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ $isGlobal | ternary "torii-global" "torii" }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  controllerName: torii.io/gateway-controller
  description: Gateways that {{ $isGlobal | ternary "every zone" "this cluster" }} serves
  {{- if .Values.gatewayApi.parameters }}
  parametersRef: {group: torii.io, kind: GatewayParameters, name: torii, namespace: {{ .Release.Namespace | quote }}}
  {{- end }}
{{- end }}
