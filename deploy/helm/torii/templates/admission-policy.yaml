{{- if ne (include "torii.mode" .) "global" }}
{{- $account := include "torii.controlPlaneName" . }}
{{- $name := printf "%s-%s" $account .Release.Namespace }}
# With `externalTrafficPolicy: Cluster`, a proxy would check a node's address in place of its client's. `torii-kube` tells the
# proxies before it makes that change. The API server enforces this itself, so it also holds while Torii is down.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  matchConstraints:
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [services] }
    objectSelector:
      matchLabels: { app.kubernetes.io/managed-by: torii-kube }
    {{- with include "torii.watchedNamespaces" . | fromJsonArray }}
    namespaceSelector:
      matchExpressions:
        - { key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }} }
    {{- end }}
  validations:
    - expression: >-
        object.spec.?externalTrafficPolicy.orValue('') != 'Cluster' ||
        oldObject != null && oldObject.spec.?externalTrafficPolicy.orValue('') == 'Cluster' ||
        request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ $account }}'
      message: >-
        externalTrafficPolicy: Cluster would hide the addresses of clients from this gateway, and open its address rules. Use Local, or set
        serviceTemplate.spec.externalTrafficPolicy in its GatewayParameters or MeshGatewayInstance
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "torii.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
