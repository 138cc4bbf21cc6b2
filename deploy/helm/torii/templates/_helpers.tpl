{{- define "torii.name" -}}
{{- if not (regexMatch "^([a-z][-a-z0-9]*)?$" (.Values.nameOverride | default "")) -}}
{{- fail (printf "nameOverride is %q, but names Services, so it must start with a lowercase letter, and have only those, digits and '-'" .Values.nameOverride) -}}
{{- end -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{/* The validated mode. controlPlane.mode takes precedence, for compatibility with Kuma's chart. */}}
{{- define "torii.mode" -}}
{{- $mode := .Values.controlPlane.mode | default .Values.mode -}}
{{- if not (has $mode (list "standalone" "global" "zone")) -}}
{{- fail (printf "mode is %q, but must be standalone, global or zone" $mode) -}}
{{- end -}}
{{ $mode }}
{{- end }}

{{- define "torii.controlPlaneName" -}}
{{ include "torii.name" . }}-control-plane
{{- end }}

{{/* The number of nodes that can run a control plane pod. 0 without a cluster, as for `helm template`. */}}
{{- define "torii.usableNodes" -}}
{{- $count := 0 -}}
{{- range $node := (lookup "v1" "Node" "" "").items -}}
{{- $isUsable := true -}}
{{- range $node.spec.taints -}}
{{- /* Kubernetes' own taints, such as that of a drained node, do not last. */ -}}
{{- if and (ne .effect "PreferNoSchedule") (not (hasPrefix "node.kubernetes.io/" .key)) (not $.Values.controlPlane.tolerations) -}}
{{- $isUsable = false -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := $.Values.controlPlane.nodeSelector -}}
{{- $isUsable = and $isUsable (eq (get $node.metadata.labels $key) $value) -}}
{{- end -}}
{{- $count = add $count (ternary 1 0 $isUsable) -}}
{{- end -}}
{{ $count }}
{{- end }}

{{/* The number of control plane pods. */}}
{{- define "torii.replicas" -}}
{{- if not (kindIs "invalid" .Values.controlPlane.replicas) -}}
{{ int .Values.controlPlane.replicas }}
{{- else if eq (include "torii.mode" .) "standalone" -}}
2
{{- else -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "torii.controlPlaneName" .) | default dict -}}
{{ dig "spec" "replicas" (has (include "torii.usableNodes" .) (list "1" "2") | ternary 1 3) $installed }}
{{- end -}}
{{- end }}

{{/* The watched namespaces as a JSON list, which includes the release's. Empty if all are watched. */}}
{{- define "torii.watchedNamespaces" -}}
{{- $chosen := .Values.watchNamespaces | default list -}}
{{ empty $chosen | ternary $chosen (append $chosen .Release.Namespace) | uniq | toJson }}
{{- end }}

{{- define "torii.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "torii.dataPlaneImage" -}}
{{ .Values.dataPlane.image.repository }}:{{ .Values.dataPlane.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "torii.dataPlanePullPolicy" -}}
{{ .Values.dataPlane.image.pullPolicy | default .Values.image.pullPolicy }}
{{- end }}

{{- define "torii.selectorLabels" -}}
app: {{ include "torii.controlPlaneName" . }}
app.kubernetes.io/name: {{ include "torii.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "torii.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The wildcard address to listen on. Pods in an IPv6-only cluster are not reachable on 0.0.0.0. */}}
{{- define "torii.listenAddress" -}}
{{- $api := lookup "v1" "Service" "default" "kubernetes" | default dict -}}
{{- $detected := ternary "::" "0.0.0.0" (contains ":" (dig "spec" "clusterIP" "" $api)) -}}
{{ .Values.controlPlane.listenAddress | default $detected }}
{{- end }}

{{- define "torii.containerSecurityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{- define "torii.podSecurityContext" -}}
runAsNonRoot: true
runAsUser: 5678
runAsGroup: 5678
fsGroup: 5678
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{/* Probes for the given diagnostics port. The startup probe allows 5 minutes because a control plane loads its state first. */}}
{{- define "torii.probes" -}}
startupProbe:
  httpGet: { path: /healthy, port: {{ . }} }
  periodSeconds: 1
  failureThreshold: 300
  terminationGracePeriodSeconds: 30
livenessProbe:
  httpGet: { path: /healthy, port: {{ . }} }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
  terminationGracePeriodSeconds: 30
readinessProbe:
  httpGet: { path: /ready, port: {{ . }} }
  periodSeconds: 5
  timeoutSeconds: 5
{{- end }}

{{/* The start of a command that runs only in the active pod. Takes the mode, the listen host and the diagnostics port. */}}
{{- define "torii.whileActive" -}}
{{- if eq (first .) "standalone" }}torii-kube, while-active, "--diagnostics-address={{ index . 1 }}:{{ last . }}", --, {{ end -}}
{{- end }}

{{/* Converts a duration such as 1m30s to seconds. */}}
{{- define "torii.durationSeconds" -}}
{{- $hours := regexFind "[0-9]+h" . | trimSuffix "h" | int -}}
{{- $minutes := regexFind "[0-9]+m([0-9]|$)" . | regexFind "[0-9]+" | int -}}
{{- $seconds := regexFind "[0-9]+s" . | trimSuffix "s" | int -}}
{{ add (mul 3600 $hours) (mul 60 $minutes) $seconds }}
{{- end }}

{{/* Converts a Raft timer such as 1.5s or 500ms to milliseconds. */}}
{{- define "torii.milliseconds" -}}
{{ mulf (regexFind "[0-9.]+" .) (hasSuffix "ms" . | ternary 1 1000) | int }}
{{- end }}

{{/* Converts a quantity such as 512Mi or 50m to a number. */}}
{{- define "torii.quantity" -}}
{{- $suffix := regexFind "[a-zA-Z]+$" (toString .) -}}
{{- $factors := dict "" 1 "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{ mulf (trimSuffix $suffix (toString .)) (get $factors $suffix) }}
{{- end }}

{{/* Rejects a request above its limit. Takes a path and the resources. */}}
{{- define "torii.checkResources" -}}
{{- $path := first . }}
{{- $resources := last . | default dict }}
{{- range $resource, $limit := $resources.limits }}
{{- $request := get ($resources.requests | default dict) $resource | default 0 }}
{{- $most := float64 (include "torii.quantity" $limit) }}
{{- /* For the containers that `torii-kube` creates, 0 means no limit. */}}
{{- $isLimited := or $most (not (regexMatch "^(dataPlane|gatewayApi)" $path)) }}
{{- if and $isLimited (gt (float64 (include "torii.quantity" $request)) $most) }}
{{- fail (printf "%s.requests.%s is %v, but must not exceed the limit, which is %v. Raise limits.%s, or lower the request" $path $resource $request $limit $resource) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Rejects a Secret that lacks a key, or has something else in it. Takes the context, the value's path, the Secret's name and the key.
A Secret that does not exist passes, because another tool may create it later, and pods wait for it.
*/}}
{{- define "torii.checkSecret" -}}
{{- $name := index . 2 }}
{{- $key := last . }}
{{- $certificate := list "a PEM certificate" "BEGIN CERTIFICATE" }}
{{- $shapes := dict "ca.crt" $certificate "tls.crt" $certificate "tls.key" (list "a PEM key" "PRIVATE KEY") "token" (list "a token" "^[-\\w]+(\\.[-\\w]+){2}$") }}
{{- $shape := get $shapes $key | default (list "a value" ".") }}
{{- if $name }}
{{- with lookup "v1" "Secret" (first .).Release.Namespace $name }}
{{- if not (get (.data | default dict) $key | b64dec | trim | regexMatch (last $shape)) }}
{{- fail (printf "%s is %s, but that Secret lacks %s in the key %q. Create it again with --from-file=%s=FILE" (index $ 1) $name (first $shape) $key $key) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "torii.env" -}}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: POD_NAMESPACE
  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
{{- if eq (include "torii.mode" .) "standalone" }}
- { name: TORII_KUBE_DEPLOYMENT, value: {{ include "torii.controlPlaneName" . }} }
- { name: TORII_KUBE_STATE_FILE, value: /data/replica }
- { name: TORII_GLOBAL_EPHEMERAL, value: "true" }
- { name: TORII_ZONE_EPHEMERAL, value: "true" }
{{- else }}
- { name: TORII_KUBE_STATEFUL_SET, value: {{ include "torii.controlPlaneName" . }} }
{{- end }}
# Holds the data directories and the CLI contexts that `kubectl exec ... -- torii status` uses.
- name: HOME
  value: /data
{{- with .Values.controlPlane.vipCidr }}
- name: TORII_ZONE_VIP_CIDR
  value: {{ . | quote }}
{{- end }}
{{- /* Transparent huge pages would multiply idle memory use. */}}
{{- $defaults := dict "MIMALLOC_ALLOW_THP" "0" }}
{{- /* `helm upgrade --reuse-values` from an earlier chart has no auditLog. */}}
{{- $auditLog := .Values.controlPlane.auditLog | default dict }}
{{- range $flag := list "TORII_GLOBAL_AUDIT_LOG" "TORII_ZONE_AUDIT_LOG" }}
{{- if eq ($auditLog.output | default "stdout") "file" }}
{{- $_ := set $defaults (print $flag "_MAX_SIZE") (dig "maxSize" 20 $auditLog) }}
{{- $_ := set $defaults (print $flag "_MAX_BACKUPS") (dig "maxBackups" 4 $auditLog) }}
{{- else }}
{{- $_ := set $defaults $flag "-" }}
{{- end }}
{{- end }}
{{- with .Values.controlPlane.tenantNetworks }}
{{- $_ := set $defaults "TORII_GLOBAL_TENANT_NETWORKS" (join "," .) }}
{{- $_ := set $defaults "TORII_ZONE_TENANT_NETWORKS" (join "," .) }}
{{- end }}
{{- range $name, $value := mergeOverwrite $defaults (.Values.controlPlane.envVars | default dict) }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}

{{/* Variables of the zone. The init container `validate` gets them too. */}}
{{- define "torii.zoneEnv" -}}
- { name: TORII_ZONE_NAME, value: {{ .Values.controlPlane.zone | quote }} }
{{- if eq (include "torii.mode" .) "standalone" }}
- { name: TORII_ZONE_SAN, value: {{ include "torii.san" . | quote }} }
{{- end }}
{{- end }}

{{/* Variables of a node that can have peers, in global and zone mode. */}}
{{- define "torii.nodeEnv" -}}
- { name: SAN, value: {{ include "torii.san" . | quote }} }
- { name: LISTEN_ADDRESS, value: {{ include "torii.listenAddress" . | quote }} }
{{- with .Values.controlPlane.heartbeatInterval }}
- { name: TORII_{{ include "torii.mode" $ | upper }}_HEARTBEAT_INTERVAL, value: {{ quote . }} }
{{- end }}
{{- with .Values.controlPlane.electionTimeout }}
- { name: TORII_{{ include "torii.mode" $ | upper }}_ELECTION_TIMEOUT, value: {{ quote . }} }
{{- end }}
{{- end }}

{{- define "torii.webhookService" -}}
{{ include "torii.controlPlaneName" . }}{{ if eq (include "torii.mode" .) "zone" }}-webhook{{ end }}
{{- end }}

{{/* Variables for single sign-on and the REST certificate. Takes GLOBAL or ZONE, the providers and the Secret's name. */}}
{{- define "torii.apiEnv" -}}
{{- if index . 1 }}
- { name: TORII_{{ first . }}_OIDC_CONFIG, value: /var/run/secrets/torii.io/oidc/oidc.yaml }
{{- end }}
{{- if index . 2 }}
- { name: TORII_{{ first . }}_API_CERT_FILE, value: /var/run/secrets/torii.io/api/tls.crt }
- { name: TORII_{{ first . }}_API_KEY_FILE, value: /var/run/secrets/torii.io/api/tls.key }
{{- end }}
{{- end }}

{{/* Variables for scheduled backups. Takes controlPlane.backup. */}}
{{- define "torii.backupEnv" -}}
{{- if .enabled }}
- { name: TORII_GLOBAL_BACKUP_DIR, value: {{ empty .existingClaim | ternary "/data/backups" "/backups" }} }
- { name: TORII_GLOBAL_BACKUP_KEY_FILE, value: /var/run/secrets/torii.io/backup/backup.keys }
{{- $interval := .interval | default "24h" }}
{{- if not (and (regexMatch "^([0-9]+|([0-9]+(\\.[0-9]+)?[dhms])+)$" $interval) (regexMatch "[1-9]" $interval)) }}
{{- fail (printf "controlPlane.backup.interval is %q, but must be a duration above zero, such as 30m, 6h or 7d" $interval) }}
{{- end }}
- { name: TORII_GLOBAL_BACKUP_INTERVAL, value: {{ quote $interval }} }
- { name: TORII_GLOBAL_BACKUP_KEEP, value: {{ .keep | default 7 | quote }} }
{{- end }}
{{- end }}

{{/* The mounts that `torii.apiEnv` refers to. Takes the providers and the Secret's name. */}}
{{- define "torii.apiVolumeMounts" -}}
{{- if first . }}
- { name: oidc, mountPath: /var/run/secrets/torii.io/oidc, readOnly: true }
{{- end }}
{{- if last . }}
- { name: api-certificate, mountPath: /var/run/secrets/torii.io/api, readOnly: true }
{{- end }}
{{- end }}

{{/* Comma-separated subject alternative names for the control plane's certificate. */}}
{{- define "torii.san" -}}
{{- $service := include "torii.controlPlaneName" . -}}
{{- $names := list $service (printf "%s.%s" $service .Release.Namespace) (printf "%s.%s.svc" $service .Release.Namespace) -}}
{{- $sync := printf "%s-global-zone-sync" (include "torii.name" .) -}}
{{- if eq (include "torii.mode" .) "global" -}}
{{- $names = concat $names (list $sync (printf "%s.%s" $sync .Release.Namespace) (printf "%s.%s.svc" $sync .Release.Namespace)) -}}
{{- /* The default of controlPlane.tls.kdsZoneClient.san, which must not depend on nameOverride. */ -}}
{{- $names = append $names "torii-global-zone-sync" -}}
{{- else -}}
{{- $names = append $names (printf "%s-pods.%s" $service .Release.Namespace) -}}
{{- end -}}
{{ join "," (concat $names .Values.controlPlane.san | uniq) }}
{{- end }}

{{/* Not empty if the zone replaces a Kuma zone. The key is missing after `helm upgrade --reuse-values` from an older chart. */}}
{{- define "torii.replacesKuma" -}}
{{- if dig "replaceKuma" "enabled" false .Values.controlPlane -}}
{{- if ne (include "torii.mode" .) "zone" -}}
{{- fail "controlPlane.replaceKuma.enabled requires zone mode" -}}
{{- end -}}
true
{{- end -}}
{{- end }}

{{/* The type of a value in a CRD's schema. */}}
{{- define "torii.schemaType" -}}
{{- if regexMatch "^-?[0-9]+$" (toJson .) }}integer
{{- else }}{{ get (dict "map" "object" "slice" "array" "bool" "boolean" "string" "string") (kindOf .) | default "number" }}
{{- end }}
{{- end }}

{{/* Rejects unknown fields, wrong types and values out of range. Takes a path, the schema from a CRD and the value. */}}
{{- define "torii.checkSchema" -}}
{{- $path := first . }}
{{- $schema := index . 1 }}
{{- $value := last . }}
{{- if kindIs "invalid" $value }}
{{- else if and $schema.enum (not (has $value $schema.enum)) }}
{{- fail (printf "%s is %v, but must be one of %v" $path $value $schema.enum) }}
{{- else if and $schema.type (ne $schema.type (include "torii.schemaType" $value)) }}
{{- fail (printf "%s is %s, but must have the type %s" $path (toJson $value) $schema.type) }}
{{- else if and (hasKey $schema "minimum") (not (kindIs "string" $value)) (lt (float64 $value) (float64 $schema.minimum)) }}
{{- fail (printf "%s is %s, but must be at least %v" $path (toJson $value) $schema.minimum) }}
{{- else if and (hasKey $schema "maximum") (not (kindIs "string" $value)) (gt (float64 $value) (float64 $schema.maximum)) }}
{{- fail (printf "%s is %s, but must be at most %v" $path (toJson $value) $schema.maximum) }}
{{- else if and $schema.pattern (kindIs "string" $value) (not (regexMatch $schema.pattern $value)) }}
{{- fail (printf "%s is %s, but must match %s" $path (toJson $value) $schema.pattern) }}
{{- else if and $schema.items (kindIs "slice" $value) }}
{{- range $index, $item := $value }}
{{- include "torii.checkSchema" (list (printf "%s[%d]" $path $index) $schema.items $item) }}
{{- end }}
{{- else if and (kindIs "map" $schema.additionalProperties) (kindIs "map" $value) }}
{{- range $name, $field := $value }}
{{- include "torii.checkSchema" (list (print $path "." $name) $schema.additionalProperties $field) }}
{{- end }}
{{- else if and $schema.properties (kindIs "map" $value) }}
{{- range $name, $field := $value }}
{{- if hasKey $schema.properties $name }}
{{- include "torii.checkSchema" (list (print $path "." $name) (get $schema.properties $name) $field) }}
{{- else if not (get $schema "x-kubernetes-preserve-unknown-fields") }}
{{- fail (printf "%s.%s is unknown. Use one of %v" $path $name (keys $schema.properties | sortAlpha)) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if a cluster-scoped object belongs to another release. Takes the context, and its API version, kind and name. */}}
{{- define "torii.isOfOtherRelease" -}}
{{- $release := (first .).Release -}}
{{- $annotations := dig "metadata" "annotations" dict (lookup (index . 1) (index . 2) "" (index . 3) | default dict) -}}
{{- $owner := printf "%s/%s" (get $annotations "meta.helm.sh/release-namespace") (get $annotations "meta.helm.sh/release-name") -}}
{{- if not (has $owner (list "/" (printf "%s/%s" $release.Namespace $release.Name))) }}true{{ end -}}
{{- end }}
