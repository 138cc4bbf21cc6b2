{{- /* The keys are missing after `helm upgrade --reuse-values` from an older chart. */}}
{{- $role := .Values.tenantRole | default dict }}
{{- $isShared := and .Values.sharedCluster (include "torii.isOfOtherRelease" (list . "rbac.authorization.k8s.io/v1" "ClusterRole" (print (include "torii.name" .) "-tenant"))) }}
{{- if and (dig "create" true $role) (not $isShared) }}
# Bind this role with a RoleBinding in each team's namespace. It has no access to the status of any object.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "torii.name" . }}-tenant
  labels:
    {{- include "torii.labels" . | nindent 4 }}
    {{- if $role.aggregateToEdit }}
    # `admin` includes `edit`.
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
{{- range $group, $resources := .Files.Get "files/tenant-kinds.yaml" | fromYaml }}
  - apiGroups: [{{ $group }}]
    resources: {{- toYaml $resources | nindent 6 }}
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
{{- end }}
{{- end }}
