{{- $name := include "torii.name" . }}
{{- $controlPlaneName := include "torii.controlPlaneName" . }}
{{- $mode := include "torii.mode" . }}
{{- if and .Values.ingress.enabled (ne $mode "zone") }}
{{- fail (printf "ingress.enabled requires zone mode, but mode is %s" $mode) }}
{{- end }}
{{- if and .Values.egress.enabled (eq $mode "global") }}
{{- fail "egress.enabled requires zone or standalone mode, because a global control plane has no proxies" }}
{{- end }}
{{- range $kind, $proxy := dict "ingress" .Values.ingress "egress" .Values.egress }}
{{- if $proxy.enabled }}
{{- $token := required (printf "%s.tokenSecretName is required. Set it to the name of a Secret with the output of `torii generate zone-token --zone NAME --scope %s` in the key `token`" $kind $kind) $proxy.tokenSecretName }}
{{- include "torii.checkSecret" (list $ (print $kind ".tokenSecretName") $token "token") }}
{{- include "torii.checkResources" (list (print $kind ".resources") $proxy.resources) }}
{{- $port := ternary 10001 10002 (eq $kind "ingress") }}
{{- $networking := dict "address" "$(INSTANCE_IP)" "port" $port }}
{{- /* Without an address, `torii-kube` copies the Service's address to each ZoneIngress. */}}
{{- if $proxy.advertisedAddress }}
{{- $networking = merge (dict "advertisedAddress" $proxy.advertisedAddress "advertisedPort" (int $proxy.advertisedPort)) $networking }}
{{- else if and (eq $kind "ingress") (eq $proxy.service.type "ClusterIP") }}
{{- fail "ingress.advertisedAddress is required if ingress.service.type is ClusterIP. Set it to the address that other zones connect to" }}
{{- end }}
{{- /* This label lets `torii-kube` delete the resource once its pod is gone. The zone cannot distinguish that from a partition. */}}
{{- $labels := dict "torii.io/zone-namespace" (printf "%v.%s" $.Values.controlPlane.zone $.Release.Namespace | trunc 63 | trimAll "-.") }}
{{- $resource := dict "type" (ternary "ZoneIngress" "ZoneEgress" (eq $kind "ingress")) "name" "$(POD_NAME)" "labels" $labels "networking" $networking }}
{{- $selector := dict "app" (printf "%s-%s" $name $kind) "app.kubernetes.io/instance" $.Release.Name }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-{{ $kind }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
spec:
  replicas: {{ $proxy.replicas }}
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- toYaml $selector | nindent 8 }}
        {{- include "torii.labels" $ | nindent 8 }}
        kuma.io/sidecar-injection: disabled
      annotations:
        kuma.io/{{ $kind }}: enabled
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The drain time, plus 20 seconds for deregistration and Envoy shutdown.
      terminationGracePeriodSeconds: {{ include "torii.durationSeconds" $proxy.drainTime | int | add 20 }}
      securityContext: {{- include "torii.podSecurityContext" $ | nindent 8 }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 50
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector: { matchLabels: {{ toJson $selector }} }
                matchLabelKeys: [pod-template-hash]
            {{- end }}
      containers:
        - name: {{ $kind }}
          image: {{ include "torii.dataPlaneImage" $ }}
          imagePullPolicy: {{ include "torii.dataPlanePullPolicy" $ }}
          command: [torii, dp, run]
          args:
            - --cp-address=https://{{ $controlPlaneName }}.{{ $.Release.Namespace }}:5678
            - --ca-cert-file=/var/run/secrets/torii.io/zone/ca.crt
            - --dataplane-token-file=/var/run/secrets/torii.io/token/token
            - --state-dir=/tmp/state
            - {{ printf "--dataplane=%s" (toJson $resource) | quote }}
            - --deregister-on-stop
            - --readiness-address=$(INSTANCE_IP):9902
            - --drain-time={{ $proxy.drainTime }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: INSTANCE_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: {{ $kind }}, containerPort: {{ $port }} }
          securityContext: {{- include "torii.containerSecurityContext" $ | nindent 12 }}
          # Wait until every Kubernetes node has stopped routing new connections to this pod.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          # The agent holds this request until the proxy is ready, because each failed probe is a Warning event.
          startupProbe:
            httpGet: { path: "/ready?wait", port: 9902 }
            initialDelaySeconds: 1
            periodSeconds: 1
            timeoutSeconds: 25
            failureThreshold: 30
          livenessProbe:
            httpGet: { path: /healthy, port: 9902 }
            failureThreshold: 12
          readinessProbe:
            httpGet: { path: /ready, port: 9902 }
            periodSeconds: 5
          resources: {{- toYaml $proxy.resources | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: token, mountPath: /var/run/secrets/torii.io/token, readOnly: true }
            - { name: zone, mountPath: /var/run/secrets/torii.io/zone, readOnly: true }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: token
          secret: { secretName: {{ $token }} }
        # `torii-kube` creates this Secret.
        - name: zone
          secret: { secretName: torii-zone-authority }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-{{ $kind }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- if eq $kind "ingress" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ingress
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "torii.labels" $ | nindent 4 }}
  {{- with $proxy.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $proxy.service.type }}
  {{- with $proxy.service.loadBalancerIP }}
  loadBalancerIP: {{ . }}
  {{- end }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - name: ingress
      port: {{ $proxy.service.port }}
      targetPort: 10001
      {{- with $proxy.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
