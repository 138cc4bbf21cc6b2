{{- define "torii.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{/* Kuma's charts say it below controlPlane. */}}
{{- define "torii.mode" -}}
{{- $mode := .Values.controlPlane.mode | default .Values.mode -}}
{{- if not (has $mode (list "standalone" "global" "zone")) -}}
{{- fail (printf "mode is %q: it must be standalone, global or zone" $mode) -}}
{{- end -}}
{{ $mode }}
{{- end }}

{{- define "torii.plane" -}}
{{ include "torii.name" . }}-control-plane
{{- end }}

{{- define "torii.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "torii.proxyImage" -}}
{{ .Values.dataPlane.image.repository }}:{{ .Values.dataPlane.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "torii.selector" -}}
app: {{ include "torii.plane" . }}
app.kubernetes.io/name: {{ include "torii.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "torii.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* All addresses of a pod: where the cluster has IPv6 alone, those of IPv4 are none. */}}
{{- define "torii.everywhere" -}}
{{- $api := lookup "v1" "Service" "default" "kubernetes" | default dict -}}
{{- $found := ternary "::" "0.0.0.0" (contains ":" (dig "spec" "clusterIP" "" $api)) -}}
{{ .Values.controlPlane.listenAddress | default $found }}
{{- end }}

{{- define "torii.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{- define "torii.podSecurity" -}}
runAsNonRoot: true
runAsUser: 5678
runAsGroup: 5678
fsGroup: 5678
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{/* "healthy" restarts a container, "ready" sends requests to it. A plane reads all that it has before it answers. */}}
{{- define "torii.probes" -}}
startupProbe:
  httpGet: { path: /healthy, port: {{ . }} }
  periodSeconds: 1
  failureThreshold: 300
livenessProbe:
  httpGet: { path: /healthy, port: {{ . }} }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: { path: /ready, port: {{ . }} }
  periodSeconds: 5
  timeoutSeconds: 5
{{- end }}

{{/* The whole seconds of a length of time such as 1m30s. */}}
{{- define "torii.seconds" -}}
{{- $hours := regexFind "[0-9]+h" . | trimSuffix "h" | int -}}
{{- $minutes := regexFind "[0-9]+m([0-9]|$)" . | regexFind "[0-9]+" | int -}}
{{- $seconds := regexFind "[0-9]+s" . | trimSuffix "s" | int -}}
{{ add (mul 3600 $hours) (mul 60 $minutes) $seconds }}
{{- end }}

{{- define "torii.env" -}}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: POD_NAMESPACE
  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
# Data, and the contexts that `kubectl exec … -- torii status` reads.
- name: HOME
  value: /data
{{- with .Values.controlPlane.vipRange }}
- name: TORII_ZONE_VIP_RANGE
  value: {{ . | quote }}
{{- end }}
{{- range $name, $value := .Values.controlPlane.envVars }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}

{{/* By what others reach the plane. */}}
{{- define "torii.san" -}}
{{- $service := include "torii.plane" . -}}
{{- $names := list $service (printf "%s.%s" $service .Release.Namespace) (printf "%s.%s.svc" $service .Release.Namespace) -}}
{{- $sync := printf "%s-global-zone-sync" (include "torii.name" .) -}}
{{- if eq (include "torii.mode" .) "global" -}}
{{- $names = concat $names (list $sync (printf "%s.%s" $sync .Release.Namespace) (printf "%s.%s.svc" $sync .Release.Namespace)) -}}
{{- end -}}
{{ join "," (concat $names .Values.controlPlane.san) }}
{{- end }}
