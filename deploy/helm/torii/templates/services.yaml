{{- $name := include "torii.plane" . }}
{{- $mode := include "torii.mode" . }}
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
    {{- include "torii.selector" . | nindent 4 }}
    {{- if eq $mode "zone" }}
    # `torii-kube lead` says who it is.
    torii.io/leads: "yes"
    {{- end }}
  {{- if eq $mode "standalone" }}
  # The pod is not ready while its global is away. Its zone serves on, and proxies have no other to go to.
  publishNotReadyAddresses: true
  {{- end }}
  ports:
    - { name: webhook, port: 443, targetPort: 5443 }
{{- if eq $mode "global" }}
    - { name: api, port: 5682 }
{{- else }}
    - { name: proxies, port: 5678 }
{{- end }}
{{- if eq $mode "zone" }}
    # Whoever stands by keeps a copy of what the leader has.
    - { name: api, port: 5692 }
{{- end }}
{{- if eq $mode "global" }}
{{- range $node := until (int .Values.controlPlane.replicas) }}
---
# A node's address: it stays when the pod gets another one.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $node }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
spec:
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $node }}
  # Nodes need each other to become ready.
  publishNotReadyAddresses: true
  ports:
    - { name: api, port: 5682 }
    - { name: kds, port: 5685 }
    - { name: peers, port: 5686 }
{{- end }}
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
  selector: {{- include "torii.selector" $ | nindent 4 }}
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
