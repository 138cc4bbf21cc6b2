{{- $name := include "torii.name" . }}
{{- $plane := include "torii.plane" . }}
{{- $mode := include "torii.mode" . }}
{{- if and .Values.ingress.enabled (ne $mode "zone") }}
{{- fail (printf "ingress.enabled: other zones come only to a cluster in mode zone, and this one's is %s" $mode) }}
{{- end }}
{{- if and .Values.egress.enabled (eq $mode "global") }}
{{- fail "egress.enabled: a global has no proxies" }}
{{- end }}
{{- range $kind, $proxy := dict "ingress" .Values.ingress "egress" .Values.egress }}
{{- if $proxy.enabled }}
{{- $token := required (printf "%s.tokenSecretName: a Secret with a token of `torii generate zone-token --scope %s`, under the key token" $kind $kind) $proxy.tokenSecretName }}
{{- $port := ternary 10001 10002 (eq $kind "ingress") }}
{{- $networking := dict "address" "$(INSTANCE_IP)" "port" $port }}
{{- if eq $kind "ingress" }}
{{- $address := required "ingress.advertisedAddress: where other zones connect to" $proxy.advertisedAddress }}
{{- $networking = merge (dict "advertisedAddress" $address "advertisedPort" (int $proxy.advertisedPort)) $networking }}
{{- end }}
{{- /* `torii-kube` takes it away when its pod was lost: the zone alone cannot tell that from one that is cut off. */}}
{{- $labels := dict "torii.io/pod-of" (printf "%v.%s" $.Values.controlPlane.zone $.Release.Namespace | trunc 63 | trimAll "-.") }}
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
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Its farewell, what it drains, and the end of Envoy.
      terminationGracePeriodSeconds: {{ include "torii.seconds" $proxy.drainTime | int | add 20 }}
      securityContext: {{- include "torii.podSecurity" $ | nindent 8 }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: {{ $kind }}
          image: {{ include "torii.proxyImage" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [torii, dp, run]
          args:
            - --cp-address=https://{{ $plane }}.{{ $.Release.Namespace }}:5678
            - --ca-cert-file=/var/run/secrets/torii.io/zone/ca.crt
            - --dataplane-token-file=/var/run/secrets/torii.io/token/token
            - {{ printf "--dataplane=%s" (toJson $resource) | quote }}
            - --readiness-address=$(INSTANCE_IP):9902
            - --drain-time={{ $proxy.drainTime }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: INSTANCE_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: {{ $kind }}, containerPort: {{ $port }} }
          securityContext: {{- include "torii.containerSecurity" $ | nindent 12 }}
          # Every node has to hear first that no more is to be sent to it.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          startupProbe:
            httpGet: { path: /ready, port: 9902 }
            periodSeconds: 1
            failureThreshold: 300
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
        # `torii-kube` writes it.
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
