{{- if .Values.crds.install }}
{{- range $text := .Files.Get "files/crds.yaml" | splitList "---\n" }}
{{- if trim $text }}
{{- $definition := fromYaml $text }}
{{- /* Kuma must find its own CRDs if the zone goes back. */}}
{{- $isKumas := and (include "torii.replacesKuma" $) (eq $definition.spec.group "kuma.io") }}
{{- $isShared := and $.Values.sharedCluster (include "torii.isOfOtherRelease" (list $ $definition.apiVersion $definition.kind $definition.metadata.name)) }}
{{- if not (or $isKumas $isShared) }}
{{- $_ := set $definition.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- $_ := set $definition.metadata "labels" (merge (include "torii.labels" $ | fromYaml) ($definition.metadata.labels | default dict)) }}
---
{{ toYaml $definition }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
