{{- if .Values.crds.install }}
{{- range $text := .Files.Get "files/crds.yaml" | splitList "---\n" }}
{{- if trim $text }}
{{- $definition := fromYaml $text }}
{{- $_ := set $definition.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $definition.metadata "labels" (merge (include "torii.labels" $ | fromYaml) ($definition.metadata.labels | default dict)) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
{{- end }}
