{{- $name := include "torii.controlPlaneName" . }}
{{- $watched := include "torii.watchedNamespaces" . | fromJsonArray }}
{{- $onlyWatched := empty $watched | ternary list (list (dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" $watched)) }}
{{- $service := dict "name" (include "torii.webhookService" .) "namespace" .Release.Namespace }}
{{- $mode := include "torii.mode" . }}
{{- $isShared := .Values.sharedCluster | default false | toString }}
{{- if and .Values.sharedCluster (eq $mode "standalone") }}
{{- fail "sharedCluster is not allowed in standalone mode, which already has a global control plane and a zone" }}
{{- end }}
{{- /* Each release has one of these. An upgrade is not checked, because the value reaches the releases one after the other. */}}
{{- if and .Release.IsInstall (not $watched) }}
{{- range (lookup "admissionregistration.k8s.io/v1" "ValidatingWebhookConfiguration" "" "").items }}
{{- $other := .metadata.annotations | default dict }}
{{- $otherMode := get $other "torii.io/reads-all-namespaces" }}
{{- $where := printf "The release %s in the namespace %s" (get $other "meta.helm.sh/release-name") (get $other "meta.helm.sh/release-namespace") }}
{{- if not $otherMode }}
{{- else if ne (list $mode $otherMode | sortAlpha | join " ") "global zone" }}
{{- fail (printf "%s already reads all objects in %s mode. Give both releases different watchNamespaces, or see \"Share a cluster\" in the installation guide" $where $otherMode) }}
{{- else if or (ne $isShared "true") (ne (get $other "torii.io/shared-cluster") "true") }}
{{- fail (printf "%s runs a %s control plane in this cluster. Set sharedCluster=true on it with `helm upgrade --reuse-values`, and on this release" $where $otherMode) }}
{{- end }}
{{- end }}
{{- end }}
# `torii-kube` sets the caBundle of both webhook configurations.
#
# While the validating webhook is unavailable, objects are admitted and validation errors appear in their status.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
  annotations:
    torii.io/shared-cluster: {{ quote $isShared }}
    {{- if not $watched }}
    torii.io/reads-all-namespaces: {{ $mode }}
    {{- end }}
webhooks:
  - name: validate.torii.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {{- merge (dict "path" "/validate") $service | toYaml | nindent 8 }}
    rules:
      - apiGroups: [kuma.io, torii.io]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: ["*"]
      # Only to keep protected requests from opening. Nothing else about these objects is checked.
      - apiGroups: [gateway.networking.k8s.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE, DELETE]
        resources: [gateways, grpcroutes, httproutes, listenersets, tcproutes, tlsroutes]
    {{- with $onlyWatched }}
    namespaceSelector:
      matchExpressions: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- if ne (include "torii.mode" .) "global" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "torii.labels" . | nindent 4 }}
webhooks:
{{- $excludeSystemNamespaces := dict "key" "kubernetes.io/metadata.name" "operator" "NotIn" "values" (list .Release.Namespace "kube-system") }}
{{- $injectionLabel := dict "key" "kuma.io/sidecar-injection" }}
{{- $enabledValues := list "enabled" "true" "yes" }}
{{- range $scope, $selectors := dict
  "namespace" (dict
    "namespaceSelector" (dict "matchExpressions" (concat $onlyWatched (list $excludeSystemNamespaces (merge (dict "operator" "In" "values" $enabledValues) $injectionLabel))))
    "objectSelector" (dict "matchExpressions" (list (merge (dict "operator" "DoesNotExist") $injectionLabel))))
  "pod" (dict
    "namespaceSelector" (dict "matchExpressions" (append $onlyWatched $excludeSystemNamespaces))
    "objectSelector" (dict "matchExpressions" (list (merge (dict "operator" "NotIn" "values" (list "disabled" "false" "no")) $injectionLabel) (merge (dict "operator" "Exists") $injectionLabel))))
}}
  - name: {{ $scope }}.inject.torii.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ $.Values.controlPlane.injectorFailurePolicy }}
    timeoutSeconds: 10
    clientConfig:
      service: {{- merge (dict "path" "/inject") $service | toYaml | nindent 8 }}
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    {{- toYaml $selectors | nindent 4 }}
{{- end }}
{{- end }}
