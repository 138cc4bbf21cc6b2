{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
{{- $name := include "torii.controlPlaneName" $ }}
{{- $ports := get (dict "standalone" (list "diagnostics" "zone-diag" "kube-diag") "global" (list "diagnostics" "kube-diag") "zone" (list "zone-diag" "kube-diag")) (include "torii.mode" $) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metrics
  namespace: {{ $.Release.Namespace }}
  labels:
    app: {{ $name }}-metrics
    {{- include "torii.labels" $ | nindent 4 }}
spec:
  clusterIP: None
  # Also scrape pods that are not ready.
  publishNotReadyAddresses: true
  selector: {{- include "torii.selectorLabels" $ | nindent 4 }}
  ports:
  {{- range $ports }}
    - name: {{ . }}
      port: {{ get (dict "diagnostics" 5680 "zone-diag" 5670 "kube-diag" 5690) . }}
      targetPort: {{ . }}
  {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "torii.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      app: {{ $name }}-metrics
  endpoints:
  {{- range $port := $ports }}
    - port: {{ $port }}
      interval: {{ $.Values.metrics.serviceMonitor.interval }}
  {{- end }}
{{- end }}
{{- end }}
