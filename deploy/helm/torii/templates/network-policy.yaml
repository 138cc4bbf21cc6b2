{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $mode := include "torii.mode" . }}
{{- $ownPods := dict "podSelector" (dict "matchLabels" (include "torii.selectorLabels" . | fromYaml)) }}
# Limits who can connect to the control plane. A rule without `from` allows all sources.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "torii.controlPlaneName" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  {{- toYaml $ownPods | nindent 2 }}
  policyTypes: [Ingress]
  ingress:
    # Control plane pods reach each other on all ports, for Raft, joining and forwarding.
    - from: {{- list $ownPods | toYaml | nindent 8 }}
    - ports: [{ port: 5443 }]
      {{- with $policy.webhookClients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- if eq $mode "global" }}
    - ports: [{ port: 5685 }]
      {{- with $policy.zoneClients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- else }}
    - ports: [{ port: 5678 }]
      {{- with include "torii.watchedNamespaces" . | fromJsonArray }}
      from:
        - namespaceSelector:
            matchExpressions: [{ key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }} }]
      {{- end }}
    {{- end }}
    {{- with $policy.apiClients }}
    - ports: [{ port: {{ eq $mode "global" | ternary 5682 5692 }} }{{ if eq $mode "standalone" }}, { port: 5682 }{{ end }}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with $policy.metricsClients }}
    - ports: [{ port: 5670 }, { port: 5680 }, { port: 5690 }]
      from: {{- toYaml . | nindent 8 }}
    {{- else }}
    {{- if .Values.metrics.serviceMonitor.enabled }}
    {{- fail "networkPolicy.metricsClients is empty, so Prometheus could not scrape the ServiceMonitor. Add a peer that selects its pods" }}
    {{- end }}
    {{- end }}
{{- end }}
