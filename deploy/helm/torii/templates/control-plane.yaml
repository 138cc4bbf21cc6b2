{{- $name := include "torii.controlPlaneName" . }}
{{- $mode := include "torii.mode" . }}
{{- $controlPlane := .Values.controlPlane }}
{{- $replicas := int (include "torii.replicas" .) }}
{{- $isStandalone := eq $mode "standalone" }}
{{- $_ := required "controlPlane.storage must not be null. Leave it out to get the defaults" $controlPlane.storage }}
{{- if and $isStandalone $controlPlane.storage.storageClassName }}
{{- fail "controlPlane.storage.storageClassName is not allowed in standalone mode, which has no volume. Remove it" }}
{{- end }}
{{- if and $isStandalone (eq (dig "auditLog" "output" "" $controlPlane) "file") }}
{{- fail "controlPlane.auditLog.output=file is not allowed in standalone mode, because the file would be lost with each pod. Use stdout" }}
{{- end }}
{{- if and (eq $mode "global") (not (has $replicas (list 1 3 5))) }}
{{- fail (printf "controlPlane.replicas is %d, but must be 1, 3 or 5 in global mode" $replicas) }}
{{- end }}
{{- if and (eq $mode "zone") (not (has $replicas (list 1 3))) }}
{{- fail (printf "controlPlane.replicas is %d, but must be 1 or 3 in zone mode" $replicas) }}
{{- end }}
{{- if and .Values.controlPlane.vipCidr (eq $mode "global") }}
{{- fail "controlPlane.vipCidr is not allowed in global mode, because the global control plane allocates VIPs for all zones. Set it on the release of each zone that needs its own CIDR" }}
{{- end }}
{{- if and $controlPlane.kdsGlobalAddress (ne $mode "zone") }}
{{- fail (printf "controlPlane.kdsGlobalAddress has no effect in %s mode. Set mode=zone, or remove it" $mode) }}
{{- end }}
{{- $heartbeat := $controlPlane.heartbeatInterval | default "500ms" }}
{{- $election := $controlPlane.electionTimeout | default "2s" }}
{{- if and (not $isStandalone) (lt (int (include "torii.milliseconds" $election)) (mul 4 (include "torii.milliseconds" $heartbeat))) }}
{{- fail (printf "controlPlane.electionTimeout is %s, but must be at least four times controlPlane.heartbeatInterval, which is %s" $election $heartbeat) }}
{{- end }}
{{- if lt $replicas 1 }}
{{- fail (printf "controlPlane.replicas is %d, but must be at least 1" $replicas) }}
{{- end }}
{{- $installedWorkload := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | default (lookup "apps/v1" "Deployment" .Release.Namespace $name) | default dict }}
{{- $installedMode := "" }}
{{- $installedZone := "" }}
{{- range dig "spec" "template" "spec" "containers" list $installedWorkload }}
{{- if has .name (list "global" "zone") }}
{{- $installedMode = ternary .name "standalone" (empty $installedMode) }}
{{- end }}
{{- range .env }}
{{- if eq .name "TORII_ZONE_NAME" }}
{{- $installedZone = .value }}
{{- end }}
{{- end }}
{{- end }}
{{- if and $installedMode (ne $mode $installedMode) (not (and (eq $installedMode "standalone") (eq $mode "zone"))) }}
{{- fail (printf "mode is %s, but this release runs in %s mode, and what depends on it would lose it. Pass its values again, as with --reuse-values, or install the other mode as another release" $mode $installedMode) }}
{{- end }}
{{- if and $installedZone (ne $installedZone (toString $controlPlane.zone)) }}
{{- fail (printf "controlPlane.zone is %v, but this release runs the zone %s, which cannot be renamed. Set controlPlane.zone=%s, or if that zone has never worked, uninstall the release and install it again" $controlPlane.zone $installedZone $installedZone) }}
{{- end }}
{{- if and (not $isStandalone) (gt $replicas 1) (not $controlPlane.affinity) (not $controlPlane.allowSharedNodes) }}
{{- $nodes := int (include "torii.usableNodes" .) }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | default dict }}
{{- if and $nodes (lt $nodes $replicas) (lt (int (dig "spec" "replicas" 0 $installed)) $replicas) }}
{{- fail (printf "controlPlane.replicas is %d, and each needs its own node, but the cluster has %d that it can use. Add nodes, or set controlPlane.allowSharedNodes=true for a trial" $replicas $nodes) }}
{{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and (lt $replicas (int .spec.replicas)) (not $controlPlane.nodesRemoved) }}
{{- fail (printf "controlPlane.replicas: keeping only %d of %d nodes can lose quorum and block all writes. Remove the extra nodes first, starting with the highest ordinal (`torii %s members remove %s-%d`), then set controlPlane.nodesRemoved=true" $replicas (int .spec.replicas) $mode $name (sub (int .spec.replicas) 1)) }}
{{- end }}
{{- end }}
{{- if eq $mode "zone" }}
{{- $_ := required "controlPlane.kdsGlobalAddress is required in zone mode. Set it to the KDS address of the global control plane, for example grpcs://global.example.com:5685" $controlPlane.kdsGlobalAddress }}
{{- range splitList "," $controlPlane.kdsGlobalAddress }}
{{- if not (regexMatch "^grpcs://[^/ ]+:[0-9]+/?$" .) }}
{{- fail (printf "controlPlane.kdsGlobalAddress has %q, but each address must be grpcs://HOST:PORT" .) }}
{{- end }}
{{- end }}
{{- $_ := required "controlPlane.zoneToken.secretName is required in zone mode. Set it to the name of a Secret with the zone token in the key `token`" $controlPlane.zoneToken.secretName }}
{{- $_ := required "controlPlane.tls.kdsZoneClient.secretName is required in zone mode. Set it to the name of a Secret with the global control plane's CA certificate in the key `ca.crt`" $controlPlane.tls.kdsZoneClient.secretName }}
{{- include "torii.checkSecret" (list . "controlPlane.zoneToken.secretName" $controlPlane.zoneToken.secretName "token") }}
{{- include "torii.checkSecret" (list . "controlPlane.tls.kdsZoneClient.secretName" $controlPlane.tls.kdsZoneClient.secretName "ca.crt") }}
{{- end }}
{{- range $variable, $_ := $controlPlane.envVars }}
{{- if regexMatch "^(HOME|TORII_CONFIG|TORII_(GLOBAL|ZONE)_(.*(ADDRESS|_PORT|DIR|_FILE|CONFIG|_SOCKET)|(NODE_)?NAME|JOIN|RAFT|EPHEMERAL))$" $variable }}
{{- fail (printf "controlPlane.envVars.%s is not allowed, because the chart sets the control plane's names, addresses, ports and paths, and its Services and volumes depend on them. Remove it, or use the chart's value for it" $variable) }}
{{- end }}
{{- end }}
{{- range $key := list "sidecarContainer" "initContainer" }}
{{- include "torii.checkResources" (list (printf "dataPlane.%s.resources" $key) (dig $key "resources" dict $.Values.dataPlane)) }}
{{- end }}
{{- range $key := list "resources" "kubeResources" }}
{{- include "torii.checkResources" (list (print "controlPlane." $key) (get $controlPlane $key)) }}
{{- end }}
{{- $size := toString $controlPlane.storage.size }}
{{- if not (and (regexMatch "^[0-9]+(\\.[0-9]+)?([KMGTPE]i|[kMGTPE]|e\\+?[0-9]+)?$" $size) (ge (float64 (include "torii.quantity" $size)) 0x1p28)) }}
{{- fail (printf "controlPlane.storage.size is %s, but must be a size of at least 256Mi, such as 2Gi" $size) }}
{{- end }}
{{- $listenAddress := include "torii.listenAddress" . }}
{{- $listenHost := contains ":" $listenAddress | ternary (printf "[%s]" $listenAddress) $listenAddress }}
{{- /* These keys are missing after `helm upgrade --reuse-values` from an older chart. */}}
{{- $providers := dig "oidc" "providers" list $controlPlane }}
{{- $apiCertificate := dig "tls" "apiServer" "secretName" "" $controlPlane }}
{{- $backup := $controlPlane.backup | default dict }}
{{- if and $backup.enabled (eq $mode "zone") }}
{{- fail "controlPlane.backup.enabled is not allowed in zone mode. Set it on the release of the global control plane" }}
{{- end }}
{{- if and $backup.enabled $isStandalone (not $backup.existingClaim) }}
{{- fail "controlPlane.backup.existingClaim is required for backups in standalone mode, whose pods have no volume. Set it to a ReadWriteMany claim" }}
{{- end }}
{{- range $key := list "tls.crt" "tls.key" }}
{{- include "torii.checkSecret" (list $ "controlPlane.tls.apiServer.secretName" $apiCertificate $key) }}
{{- end }}
{{- if $backup.enabled }}
{{- include "torii.checkSecret" (list . "controlPlane.backup.keySecretName" $backup.keySecretName "backup.keys") }}
{{- end }}
{{- $replacesKuma := include "torii.replacesKuma" . }}
{{- $dataDir := printf "/data/.local/share/torii/zone-%v" $controlPlane.zone }}
{{- $globalDir := "/data/.local/share/torii/global" }}
{{- $container := printf "image: %s\nimagePullPolicy: %s\nsecurityContext:\n%s\nenv:\n%s" (include "torii.image" .) .Values.image.pullPolicy (include "torii.containerSecurityContext" . | indent 2) (include "torii.env" . | indent 2) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
data:
{{- with $providers }}
  oidc.yaml: |
    {{- dict "providers" . | toYaml | nindent 4 }}
{{- end }}
  {{- (.Files.Glob "files/*.sh").AsConfig | nindent 2 }}
---
apiVersion: apps/v1
kind: {{ ternary "Deployment" "StatefulSet" $isStandalone }}
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    app: {{ $name }}
    {{- include "torii.labels" . | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  {{- if $isStandalone }}
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  {{- else }}
  serviceName: {{ $name }}
  # Nodes need each other to become ready. Rolling updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if eq $mode "zone" }}
  # A node with a volume serves at once, so one that outlasted a rollback would give the proxies old policies.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete, whenScaled: Retain }
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "torii.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "torii.selectorLabels" . | nindent 8 }}
        {{- include "torii.labels" . | nindent 8 }}
        kuma.io/sidecar-injection: disabled
      annotations:
        torii.io/scripts: {{ (.Files.Glob "files/*.sh").AsConfig | sha256sum | trunc 16 }}
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: {{ ternary "tmp,data" "tmp" $isStandalone }}
        {{- with $providers }}
        torii.io/oidc-providers: {{ toJson . | sha256sum | trunc 16 | quote }}
        {{- end }}
        {{- with $controlPlane.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      # Service link variables (TORII_*) would collide with Torii's own environment variables.
      enableServiceLinks: false
      # The active pod of a Deployment serves until another has taken over, which may first need a volume and an image.
      terminationGracePeriodSeconds: {{ ternary 180 30 $isStandalone }}
      securityContext: {{- include "torii.podSecurityContext" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $controlPlane.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $tolerations := $controlPlane.tolerations | default list }}
      {{- if $isStandalone }}
      {{- /* By default, a lost node would leave no standby for five minutes. Of several tolerations, the first counts. */}}
      {{- range list "not-ready" "unreachable" }}
      {{- $tolerations = append $tolerations (dict "key" (print "node.kubernetes.io/" .) "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 30) }}
      {{- end }}
      {{- end }}
      {{- with $tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $controlPlane.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- if $controlPlane.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml $controlPlane.topologySpreadConstraints | nindent 8 }}
      {{- else if and $isStandalone (not $controlPlane.allowSharedNodes) }}
      # The pods share a node only if the cluster has no other for them.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: {{ $name }} } }
          matchLabelKeys: [pod-template-hash]
      {{- end }}
      {{- if $controlPlane.affinity }}
      affinity: {{- toYaml $controlPlane.affinity | nindent 8 }}
      {{- else if gt $replicas 1 }}
      # Two members on one node or in one availability zone would make its loss that of the quorum.
      affinity:
        podAntiAffinity:
          {{- $members := dict "matchLabels" (dict "app" $name) }}
          {{- if not $isStandalone }}
          {{- /* When a cluster joins a global control plane, its last standalone pod stays until the members run. */}}
          {{- $_ := set $members "matchExpressions" (list (dict "key" "statefulset.kubernetes.io/pod-name" "operator" "Exists")) }}
          {{- end }}
          {{- $onNode := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members }}
          {{- if not (or $isStandalone $controlPlane.allowSharedNodes) }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $onNode }}]
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, podAffinityTerm: {{ dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $members | toJson }} }
            {{- if $controlPlane.allowSharedNodes }}
            - { weight: 100, podAffinityTerm: {{ toJson $onNode }} }
            {{- end }}
      {{- end }}
      {{- if $isStandalone }}
      # A standby is ready without having started a control plane. This keeps a bad setting from replacing working pods.
      initContainers:
        - name: validate
          {{- $container | nindent 10 }}
            {{- include "torii.apiEnv" (list "GLOBAL" $providers $apiCertificate) | nindent 12 }}
            {{- include "torii.backupEnv" $backup | nindent 12 }}
            {{- include "torii.zoneEnv" . | nindent 12 }}
          command: [sh, -c, torii global run --validate && torii zone run --validate]
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml $controlPlane.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- include "torii.apiVolumeMounts" (list $providers $apiCertificate) | nindent 12 }}
      {{- end }}
      containers:
      {{- if ne $mode "zone" }}
        - name: global
          {{- $container | nindent 10 }}
            {{- include "torii.apiEnv" (list "GLOBAL" $providers $apiCertificate) | nindent 12 }}
            {{- include "torii.backupEnv" $backup | nindent 12 }}
            - { name: TORII_GLOBAL_RECOVERY_DIR, value: {{ $globalDir }}/recovery }
          {{- if eq $mode "global" }}
            {{- include "torii.nodeEnv" . | nindent 12 }}
          ports:
            - { name: api, containerPort: 5682 }
            - { name: kds, containerPort: 5685 }
            - { name: peers, containerPort: 5686 }
            - { name: diagnostics, containerPort: 5680 }
          {{- else }}
            - { name: GLOBAL_HOST, value: 127.0.0.1 }
            {{- if dig "apiService" "enabled" false $controlPlane }}
            - name: TORII_GLOBAL_LISTEN_ADDRESS
              value: {{ $listenAddress | quote }}
            {{- end }}
          # Without controlPlane.apiService, the API listens on loopback only. Use `kubectl exec` or `kubectl port-forward`.
          # The zone shares this pod's files, so withholding private keys from it would protect nothing.
          args: [{{ printf "--trusted-zone=%v" $controlPlane.zone | quote }}]
          ports:
            - { name: diagnostics, containerPort: 5680 }
          {{- end }}
          command: [{{ include "torii.whileActive" (list $mode $listenHost 5680) }}sh, /scripts/node.sh, global, {{ $globalDir }}, --diagnostics-address, {{ $listenAddress | quote }}]
          {{- include "torii.probes" 5680 | nindent 10 }}
          resources: {{- toYaml $controlPlane.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- include "torii.apiVolumeMounts" (list $providers $apiCertificate) | nindent 12 }}
            {{- if $backup.enabled }}
            - { name: backup-key, mountPath: /var/run/secrets/torii.io/backup, readOnly: true }
            {{- if $backup.existingClaim }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- end }}
            - { name: scripts, mountPath: /scripts, readOnly: true }
      {{- end }}
      {{- if ne $mode "global" }}
        - name: zone
          {{- $container | nindent 10 }}
            {{- include "torii.zoneEnv" . | nindent 12 }}
          {{- if eq $mode "zone" }}
            - name: TORII_ZONE_GLOBAL_ADDRESS
              value: {{ $controlPlane.kdsGlobalAddress }}
            {{- include "torii.apiEnv" (list "ZONE" $providers $apiCertificate) | nindent 12 }}
            {{- include "torii.nodeEnv" . | nindent 12 }}
          command: [sh, /scripts/node.sh, zone, {{ $dataDir }}]
          args:
            - --token-file=/var/run/secrets/torii.io/zone/token
            - --global-ca-file=/var/run/secrets/torii.io/global/ca.crt
            {{- with $controlPlane.tls.kdsZoneClient.san }}
            - --global-san={{ . }}
            {{- end }}
            {{- if $replacesKuma }}
            - --kuma-cert-file=/var/run/secrets/torii.io/kuma/tls.crt
            - --kuma-key-file=/var/run/secrets/torii.io/kuma/tls.key
            - --kuma-token-socket=/tmp/kuma-tokens.sock
            {{- end }}
          {{- else }}
          command: [{{ include "torii.whileActive" (list $mode $listenHost 5670) }}sh, /scripts/zone.sh, {{ $dataDir }}]
          args:
            - "--address={{ $listenAddress }}"
          {{- end }}
            - --api-port=5692
            - "--diagnostics-address={{ $listenAddress }}"
            - --diagnostics-port=5670
          ports:
            - { name: proxies, containerPort: 5678 }
            - { name: zone-diag, containerPort: 5670 }
          {{- include "torii.probes" 5670 | nindent 10 }}
          resources: {{- toYaml $controlPlane.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if eq $mode "zone" }}
            - { name: zone-token, mountPath: /var/run/secrets/torii.io/zone, readOnly: true }
            - { name: global-ca, mountPath: /var/run/secrets/torii.io/global, readOnly: true }
            {{- if $replacesKuma }}
            - { name: kuma-tls, mountPath: /var/run/secrets/torii.io/kuma, readOnly: true }
            {{- end }}
            {{- include "torii.apiVolumeMounts" (list $providers $apiCertificate) | nindent 12 }}
            {{- end }}
            - { name: scripts, mountPath: /scripts, readOnly: true }
      {{- end }}
        - name: kube
          {{- $container | nindent 10 }}
          command: [torii-kube, run]
          args:
          {{- if ne $mode "zone" }}
            - --control-plane-context={{ $globalDir }}/kube.yaml
          {{- end }}
          {{- if ne $mode "global" }}
          {{- if eq $mode "zone" }}
            - --control-plane-context={{ $dataDir }}/context.yaml
            {{- if $replacesKuma }}
            - --kuma-token-socket=/tmp/kuma-tokens.sock
            {{- range $kind := list "ingress" "egress" }}
            {{- with (get $.Values $kind).tokenSecretName }}
            - --{{ $kind }}-token-secret={{ . }}
            {{- end }}
            {{- end }}
            {{- end }}
          {{- else }}
            - --zone-context={{ $dataDir }}/context.yaml
          {{- end }}
            - --zone-ready-url=http://127.0.0.1:5670/ready
            - --xds-address=https://{{ $name }}.{{ .Release.Namespace }}:5678,https://{{ $name }}-pods.{{ .Release.Namespace }}:5678
            - --proxy-image={{ include "torii.dataPlaneImage" . }}
            - --proxy-image-pull-policy={{ include "torii.dataPlanePullPolicy" . }}
            {{- range .Values.imagePullSecrets }}
            - --proxy-image-pull-secret={{ .name }}
            {{- end }}
            {{- range $flag, $key := dict "proxy-resources" "sidecarContainer" "init-resources" "initContainer" }}
            {{- /* The key is missing after `helm upgrade --reuse-values` from an older chart. */}}
            {{- if hasKey $.Values.dataPlane $key }}
            - {{ printf "--%s=%s" $flag (toJson ((get $.Values.dataPlane $key).resources | default dict)) | quote }}
            {{- end }}
            {{- end }}
            {{- if and .Values.ingress.enabled (not .Values.ingress.advertisedAddress) }}
            - --ingress-service={{ include "torii.name" . }}-ingress
            {{- end }}
          {{- end }}
            {{- with .Values.watchNamespaces }}
            - --watch-namespaces={{ join "," . }}
            {{- end }}
            {{- if .Values.sharedCluster }}
            - --shared-cluster
            {{- end }}
            - --webhook-service={{ include "torii.webhookService" . }}
            - --webhook-configuration={{ $name }}-{{ .Release.Namespace }}
            - "--diagnostics-address={{ $listenHost }}:5690"
            - "--webhook-address={{ $listenHost }}:5443"
          ports:
            - { name: webhook, containerPort: 5443 }
            - { name: kube-diag, containerPort: 5690 }
          {{- include "torii.probes" 5690 | nindent 10 }}
          resources: {{- toYaml $controlPlane.kubeResources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        {{- if $isStandalone }}
        - name: data
          emptyDir: {}
        {{- end }}
        - name: tmp
          emptyDir: {}
        {{- if $providers }}
        # One directory, because the providers name their files by relative paths.
        - name: oidc
          projected:
            sources:
              - configMap: { name: {{ $name }}, items: [{ key: oidc.yaml, path: oidc.yaml }] }
              {{- with $controlPlane.oidc.secretName }}
              - secret: { name: {{ . | quote }} }
              {{- end }}
        {{- end }}
        {{- if $backup.enabled }}
        # Optional, so that a missing key fails the backups, which status reports, and not the control plane.
        - name: backup-key
          secret: { secretName: {{ required "controlPlane.backup.keySecretName is required for scheduled backups. Set it to the name of a Secret with a key file in the key `backup.keys`" $backup.keySecretName | quote }}, optional: true }
        {{- with $backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ . | quote }} }
        {{- end }}
        {{- end }}
        {{- with $apiCertificate }}
        - name: api-certificate
          secret: { secretName: {{ . | quote }} }
        {{- end }}
        {{- if $replacesKuma }}
        - name: kuma-tls
          secret: { secretName: {{ $controlPlane.replaceKuma.tlsSecretName | default "kuma-tls-cert" | quote }} }
        {{- end }}
        - name: scripts
          configMap: { name: {{ $name }} }
        {{- if eq $mode "zone" }}
        - name: zone-token
          secret: { secretName: {{ $controlPlane.zoneToken.secretName }} }
        - name: global-ca
          secret: { secretName: {{ $controlPlane.tls.kdsZoneClient.secretName }} }
        {{- end }}
  {{- if not $isStandalone }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $controlPlane.storage.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $controlPlane.storage.size }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  # Proxies keep serving without a control plane, so even a single replica must not block a node drain.
  maxUnavailable: 1
  {{- if $isStandalone }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{- include "torii.selectorLabels" . | nindent 6 }}
