{{- if .Values.crds.install }}
{{- range $text := .Files.Get "files/crds.yaml" | splitList "---\n" }}
{{- if trim $text }}
{{- $definition := fromYaml $text }}
{{- /* Kuma must find its own CRDs if the zone goes back. */}}
{{- if not (and (include "torii.replacesKuma" $) (eq $definition.spec.group "kuma.io")) }}
{{- $_ := set $definition.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $definition.metadata "labels" (merge (include "torii.labels" $ | fromYaml) ($definition.metadata.labels | default dict)) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
