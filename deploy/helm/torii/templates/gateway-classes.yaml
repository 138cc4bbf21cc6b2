{{- if and .Values.gatewayApi.parameters (not .Values.gatewayApi.createClasses) }}
{{- fail "gatewayApi.parameters requires gatewayApi.createClasses. Set spec.parametersRef of your own class instead" }}
{{- end }}
{{- $isGlobal := eq (include "torii.mode" .) "global" }}
{{- with .Values.gatewayApi.parameters }}
{{- if $isGlobal }}
{{- fail "gatewayApi.parameters has no effect in global mode, which runs no gateways. Set it in each zone" }}
{{- end }}
{{- range $text := $.Files.Get "files/crds.yaml" | splitList "---\n" }}
{{- if contains "name: gatewayparameters.torii.io" $text }}
{{- $schema := (first (fromYaml $text).spec.versions).schema.openAPIV3Schema.properties.spec }}
{{- include "torii.checkSchema" (list "gatewayApi.parameters" $schema $.Values.gatewayApi.parameters) }}
{{- end }}
{{- end }}
{{- include "torii.checkResources" (list "gatewayApi.parameters.resources" .resources) }}
{{- end }}
{{- /* One class per release, so that a global control plane and a zone can share a cluster. */}}
{{- if and .Values.gatewayApi.createClasses (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass") }}
{{- with .Values.gatewayApi.parameters }}
# Not a GatewayParameters object, because a release cannot contain both a CRD and its objects.
apiVersion: v1
kind: ConfigMap
metadata:
  name: torii-gateway-parameters
  namespace: {{ $.Release.Namespace }}
  labels:
    torii.io/gateway-parameters: "true"
    {{- include "torii.labels" $ | nindent 4 }}
data:
  spec: {{ toJson . | quote }}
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
  parametersRef: {group: "", kind: ConfigMap, name: torii-gateway-parameters, namespace: {{ .Release.Namespace | quote }}}
  {{- end }}
{{- end }}
