{{- if and .Values.gatewayApi.createClasses (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass") }}
{{- /* One class per release, so that a global control plane and a zone can share a cluster. */}}
{{- $isGlobal := eq (include "torii.mode" .) "global" }}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ $isGlobal | ternary "torii-global" "torii" }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  controllerName: torii.io/gateway-controller
  description: Gateways that {{ $isGlobal | ternary "every zone" "this cluster" }} serves
{{- end }}
