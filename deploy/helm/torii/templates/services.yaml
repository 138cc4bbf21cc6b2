{{- $name := include "torii.controlPlaneName" . }}
{{- $mode := include "torii.mode" . }}
{{- $replicas := int (include "torii.replicas" .) }}
{{- /* `torii-kube` labels the pod that serves. A standby has no open port. */}}
{{- $active := eq $mode "standalone" | ternary "torii.io/active: \"true\"" "" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    app: {{ $name }}
    {{- include "torii.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "torii.selectorLabels" . | nindent 4 }}
    {{ $active }}
  {{- if ne $mode "global" }}
  # The pod is not ready while its `kube` or `global` container is not, but the zone container still serves xDS and
  # proxies have no other control plane. They retry if they reach a node that is down.
  publishNotReadyAddresses: true
  {{- end }}
  ports:
{{- if ne $mode "zone" }}
    - { name: webhook, port: 443, targetPort: 5443 }
{{- end }}
{{- if eq $mode "global" }}
    - { name: api, port: 5682 }
{{- else }}
    - { name: proxies, port: 5678 }
{{- end }}
{{- if eq $mode "zone" }}
    - { name: api, port: 5692 }
---
# The API server does not retry, so among several pods it must reach only the ready ones.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "torii.webhookService" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  selector: {{- include "torii.selectorLabels" . | nindent 4 }}
  publishNotReadyAddresses: {{ eq $replicas 1 }}
  ports:
    - { name: webhook, port: 443, targetPort: 5443 }
{{- end }}
{{- if ne $mode "global" }}
---
# The second address of proxies. It does not depend on kube-proxy, which knows no new pod on a node that has lost the API server.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-pods
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "torii.selectorLabels" . | nindent 4 }}
  publishNotReadyAddresses: true
  ports:
    - { name: proxies, port: 5678 }
{{- end }}
{{- if ne $mode "standalone" }}
{{- range $node := until $replicas }}
---
# Gives the node a stable address, because the pod IP changes when the pod is recreated.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $node }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
  annotations:
    # The volumes outlive a rollback and an uninstall, and the nodes find each other only at the addresses stored there.
    helm.sh/resource-policy: keep
spec:
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $node }}
  # Nodes must reach each other before they can become ready.
  publishNotReadyAddresses: true
  ports:
    {{- if eq $mode "global" }}
    - { name: api, port: 5682 }
    - { name: kds, port: 5685 }
    - { name: peers, port: 5686 }
    {{- else }}
    - { name: proxies, port: 5678 }
    - { name: api, port: 5692 }
    - { name: peers, port: 5696 }
    {{- end }}
{{- end }}
{{- end }}
{{- if eq $mode "global" }}
{{- with .Values.controlPlane.globalZoneSyncService }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "torii.name" $ }}-global-zone-sync
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .type }}
  {{- with .loadBalancerIP }}
  loadBalancerIP: {{ . }}
  {{- end }}
  selector: {{- include "torii.selectorLabels" $ | nindent 4 }}
  ports:
    - name: kds
      port: {{ .port }}
      targetPort: 5685
      {{- with .nodePort }}
      nodePort: {{ . }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.controlPlane.apiService }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "torii.name" $ }}-api
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .type | default "LoadBalancer" }}
  selector:
    {{- include "torii.selectorLabels" $ | nindent 4 }}
    {{ $active }}
  # A console session belongs to one pod.
  sessionAffinity: ClientIP
  {{- if ne (.type | default "") "ClusterIP" }}
  # Preserves the client's address for the affinity, the audit log and the rate limit of logins.
  externalTrafficPolicy: Local
  {{- end }}
  ports:
    - { name: api, port: {{ .port | default 5682 }}, targetPort: {{ eq $mode "zone" | ternary 5692 5682 }} }
{{- end }}
{{- end }}
