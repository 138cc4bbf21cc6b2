{{- $name := include "torii.plane" . }}
{{- $mode := include "torii.mode" . }}
{{- $plane := .Values.controlPlane }}
{{- $nodes := int $plane.replicas }}
{{- if and (eq $mode "standalone") (gt $nodes 1) }}
{{- fail (printf "controlPlane.replicas is %d: mode standalone is one pod; a global with three nodes and a zone with two pods are installed each by itself (mode=global, mode=zone)" $nodes) }}
{{- end }}
{{- if and (eq $mode "global") (not (has $nodes (list 1 3 5))) }}
{{- fail (printf "controlPlane.replicas is %d: a global has 1, 3 or 5 nodes" $nodes) }}
{{- end }}
{{- if and $plane.vipRange (eq $mode "global") }}
{{- fail "controlPlane.vipRange: names have an address for all zones at the global; give a zone a network of its own" }}
{{- end }}
{{- if lt $nodes 1 }}
{{- fail (printf "controlPlane.replicas is %d: a zone has one that leads, at least" $nodes) }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and (eq $mode "global") (lt $nodes (int .spec.replicas)) (not $plane.nodesRemoved) }}
{{- fail (printf "controlPlane.replicas: %d of %d nodes would be left, and without a majority nothing can be written any more. Have each that goes leave first, the last one first (`torii global members remove %s-%d`), then set controlPlane.nodesRemoved=true" $nodes (int .spec.replicas) $name (sub (int .spec.replicas) 1)) }}
{{- end }}
{{- end }}
{{- if eq $mode "zone" }}
{{- $_ := required "controlPlane.kdsGlobalAddress: mode zone needs the address of its global, e.g. grpcs://global.example.com:5685" $plane.kdsGlobalAddress }}
{{- $_ := required "controlPlane.zoneToken.secretName: mode zone needs a Secret with the zone's token under the key token" $plane.zoneToken.secretName }}
{{- $_ := required "controlPlane.tls.kdsZoneClient.secretName: mode zone needs a Secret with the global's CA certificate under the key ca.crt" $plane.tls.kdsZoneClient.secretName }}
{{- end }}
{{- $everywhere := include "torii.everywhere" . }}
{{- $socket := contains ":" $everywhere | ternary (printf "[%s]" $everywhere) $everywhere }}
{{- $data := printf "/data/.local/share/torii/zone-%v" $plane.zone }}
{{- $container := printf "image: %s\nimagePullPolicy: %s\nsecurityContext:\n%s\nenv:\n%s" (include "torii.image" .) .Values.image.pullPolicy (include "torii.containerSecurity" . | indent 2) (include "torii.env" . | indent 2) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
data:
{{- if eq $mode "global" }}
  global.sh: |
    {{- .Files.Get "files/global.sh" | nindent 4 }}
{{- else if eq $mode "standalone" }}
  zone.sh: |
    {{- .Files.Get "files/zone.sh" | nindent 4 }}
{{- else }}
  mode: {{ $mode }}
{{- end }}
{{- if ne $mode "zone" }}
  kube.sh: |
    {{- .Files.Get "files/kube.sh" | nindent 4 }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    app: {{ $name }}
    {{- include "torii.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $nodes }}
  # Nodes need each other to begin; they are still renewed one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "torii.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "torii.selector" . | nindent 8 }}
        {{- include "torii.labels" . | nindent 8 }}
        kuma.io/sidecar-injection: disabled
      annotations:
        torii.io/scripts: {{ print (.Files.Get "files/global.sh") (.Files.Get "files/kube.sh") (.Files.Get "files/zone.sh") | sha256sum | trunc 16 }}
        {{- with $plane.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      # Their variables have the names of ours.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext: {{- include "torii.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $plane.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $plane.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $plane.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with $plane.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $plane.affinity }}
      affinity: {{- toYaml $plane.affinity | nindent 8 }}
      {{- else if gt $nodes 1 }}
      # A machine that is lost costs one node, if there are others.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: {{ $name }}
      {{- end }}
      containers:
      {{- if ne $mode "zone" }}
        - name: global
          {{- $container | nindent 10 }}
          {{- if eq $mode "global" }}
            - name: SAN
              value: {{ include "torii.san" . }}
            - name: EVERYWHERE
              value: {{ $everywhere | quote }}
          command: [sh, /scripts/global.sh, {{ $name }}-0]
          ports:
            - { name: api, containerPort: 5682 }
            - { name: kds, containerPort: 5685 }
            - { name: peers, containerPort: 5686 }
            - { name: diagnostics, containerPort: 5680 }
          {{- else }}
          # For this pod alone: people come in with `kubectl exec` and `kubectl port-forward`.
          command: [torii, global, run, --diagnostics-address, {{ $everywhere | quote }}]
          ports:
            - { name: diagnostics, containerPort: 5680 }
          {{- end }}
          {{- include "torii.probes" 5680 | nindent 10 }}
          resources: {{- toYaml $plane.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if eq $mode "global" }}
            - { name: scripts, mountPath: /scripts, readOnly: true }
            - { name: invitations, mountPath: /invitations, readOnly: true }
            {{- end }}
      {{- end }}
      {{- if ne $mode "global" }}
        - name: zone
          {{- $container | nindent 10 }}
            - name: TORII_ZONE_NAME
              value: {{ $plane.zone | quote }}
            - name: TORII_ZONE_SAN
              value: {{ include "torii.san" . }}
          {{- if eq $mode "zone" }}
            - name: TORII_ZONE_GLOBAL_ADDRESS
              value: {{ $plane.kdsGlobalAddress }}
          # One of the pods runs it; the others stand by.
          command: [torii-kube, lead]
          args:
            - --first={{ $name }}-0
            - --app={{ $name }}
            - --data-dir={{ $data }}
            - --leader-address=https://{{ $name }}.{{ .Release.Namespace }}:5692
            - "--diagnostics-address={{ $socket }}:5670"
            - --
            - torii
            - zone
            - run
            - --token-file=/var/run/secrets/torii.io/zone/token
            - --global-ca-file=/var/run/secrets/torii.io/global/ca.crt
          {{- else }}
          command: [sh, /scripts/zone.sh]
          args:
          {{- end }}
            - "--address={{ $everywhere }}"
            - --api-port=5692
            - "--diagnostics-address={{ $everywhere }}"
            - --diagnostics-port=5670
          ports:
            - { name: proxies, containerPort: 5678 }
            - { name: zone-diag, containerPort: 5670 }
          {{- include "torii.probes" 5670 | nindent 10 }}
          resources: {{- toYaml $plane.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if eq $mode "zone" }}
            - { name: zone-token, mountPath: /var/run/secrets/torii.io/zone, readOnly: true }
            - { name: global-ca, mountPath: /var/run/secrets/torii.io/global, readOnly: true }
            {{- else }}
            - { name: scripts, mountPath: /scripts, readOnly: true }
            {{- end }}
      {{- end }}
        - name: kube
          {{- $container | nindent 10 }}
          {{- if eq $mode "global" }}
          command: [sh, /scripts/kube.sh]
          args:
            {{- if gt $nodes 1 }}
            {{- $all := list }}
            {{- range $node := until $nodes }}
            {{- $all = append $all (printf "%s-%d" $name $node) }}
            {{- end }}
            - --global-nodes={{ join "," $all }}
            {{- end }}
          {{- else }}
          {{- if eq $mode "zone" }}
          command: [torii-kube, run]
          args:
            - --plane-context={{ $data }}/lead.yaml
            - --stands-by
          {{- else }}
            - name: GLOBAL_HOST
              value: 127.0.0.1
          command: [sh, /scripts/kube.sh]
          args:
            - --zone-context={{ $data }}/context.yaml
          {{- end }}
            - --proxy-address=https://{{ $name }}.{{ .Release.Namespace }}:5678
            - --proxy-image={{ include "torii.proxyImage" . }}
          {{- end }}
            - --webhook-service={{ $name }}
            - --webhook-configuration={{ $name }}-{{ .Release.Namespace }}
            - "--diagnostics-address={{ $socket }}:5690"
            - "--webhook-address={{ $socket }}:5443"
          ports:
            - { name: webhook, containerPort: 5443 }
            - { name: kube-diag, containerPort: 5690 }
          {{- include "torii.probes" 5690 | nindent 10 }}
          resources:
            requests: { cpu: 20m, memory: 64Mi }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if ne $mode "zone" }}
            - { name: scripts, mountPath: /scripts, readOnly: true }
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- if ne $mode "zone" }}
        - name: scripts
          configMap: { name: {{ $name }} }
        {{- else }}
        - name: zone-token
          secret: { secretName: {{ $plane.zoneToken.secretName }} }
        - name: global-ca
          secret: { secretName: {{ $plane.tls.kdsZoneClient.secretName }} }
        {{- end }}
        {{- if eq $mode "global" }}
        # Made by `torii-kube` for those that are no members yet.
        - name: invitations
          secret: { secretName: torii-invitations, optional: true }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $plane.storage.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $plane.storage.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  # Proxies serve on without their control plane: work on machines need not wait for it.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "torii.selector" . | nindent 6 }}
