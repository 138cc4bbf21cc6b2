{{- if and .Values.gatewayApi.createClasses (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass") }}
{{- $classes := dict "torii-global" "Gateways that every zone serves" }}
{{- if ne (include "torii.mode" .) "global" }}
{{- $_ := set $classes "torii" "Gateways that this cluster serves" }}
{{- end }}
{{- range $name, $description := $classes }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ $name }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
spec:
  controllerName: torii.io/gateway-controller
  description: {{ $description }}
{{- end }}
{{- end }}
