{{/*
Names and labels. Kubernetes cannot change the name or the selector of a StatefulSet, so both stay as
in the first version of this chart unless a value asks for others.
*/}}

{{- define "quorate.isScoped" -}}
{{ if or .Values.scopedNames .Values.nameOverride .Values.fullnameOverride }}true{{ end }}
{{- end }}

{{/*
Most charts drop their own name if the release's contains it, and so two of them can get the same.
A CronJob's name has at most 52 characters; the hash keeps long names apart.
*/}}
{{- define "quorate.fullname" -}}
{{- $name := .Release.Name }}
{{- if include "quorate.isScoped" . }}
{{- $parts := list $name (.Values.nameOverride | default .Chart.Name) | uniq }}
{{- $name = .Values.fullnameOverride | default (join "-" $parts) }}
{{- $name = regexReplaceAll "[._]" (lower $name) "-" }}
{{- if gt (len $name) 45 }}
{{- $name = printf "%s-%s" (trunc 36 $name) (sha256sum $name | trunc 8) }}
{{- end }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Takes the root, a suffix and the greatest length. A name that fits stays as it is. */}}
{{- define "quorate.fitted" -}}
{{- $name := include "quorate.fullname" (first .) }}
{{- $suffix := index . 1 }}
{{- $room := sub (last .) (len $suffix) | int }}
{{- if gt (len $name) $room }}
{{- $name = printf "%s-%s" (trunc (sub $room 9 | int) $name) (sha256sum $name | trunc 8) }}
{{- end }}
{{- print $name $suffix }}
{{- end }}

{{/* Kubernetes would take the StatefulSet, and then fail to label its pods with name and hash. */}}
{{- define "quorate.refuseLongName" -}}
{{- if gt (len (include "quorate.fullname" .)) 52 }}
{{- $remedy := "choose a shorter name for the release, or set scopedNames=true" }}
{{- fail (print "the name of a StatefulSet has at most 52 characters: " $remedy) }}
{{- end }}
{{- end }}

{{/* Not the chart's name: a release `quorate` selects every pod that has `name: quorate`. */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: {{ include "quorate.fullname" . | quote }}
{{- if include "quorate.isScoped" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/component: member
{{- end }}
{{- end }}

{{- define "quorate.matchLabels" -}}
{{ include "quorate.selector" . | fromYaml | toJson }}
{{- end }}

{{- define "quorate.labels" -}}
app.kubernetes.io/name: {{ include "quorate.fullname" . | quote }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | quote }}
{{- end }}

{{/* Each entry of a map that is not empty, on a line of its own. */}}
{{- define "quorate.given" -}}
{{- range $key, $value := . }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes `root`, and optionally `suffix` or `name`, `annotations`, and `bare` for no own labels. */}}
{{- define "quorate.metadata" -}}
{{- $values := .root.Values }}
{{- $own := ternary dict (include "quorate.labels" .root | fromYaml) (not (not .bare)) }}
{{- $labels := merge $own (default dict $values.commonLabels) }}
{{- $notes := merge dict (default dict .annotations) (default dict $values.commonAnnotations) }}
{{- $name := .name | default (print (include "quorate.fullname" .root) (default "" .suffix)) -}}
metadata:
  {{- include "quorate.given" (dict "name" $name "labels" $labels "annotations" $notes) | indent 2 }}
{{- end }}

{{/* Takes `root`, and `job` unless it is a member. No label may make a job's pod look like one. */}}
{{- define "quorate.podMetadata" -}}
{{- $values := .root.Values }}
{{- $labels := include "quorate.selector" .root | fromYaml }}
{{- $labels = merge $labels (default dict $values.podLabels) (default dict $values.commonLabels) }}
{{- if and .job (include "quorate.isScoped" .root) }}
{{- $labels = set $labels "app.kubernetes.io/component" .job }}
{{- else if .job }}
{{- $labels = omit $labels "app.kubernetes.io/name" }}
{{- end }}
{{- with include "quorate.given" (dict "labels" $labels "annotations" $values.podAnnotations) -}}
metadata:
  {{- indent 2 . }}
{{- end }}
{{- end }}

{{/*
Under another name, an upgrade would replace the members with empty ones. With another selector, it
would take them out of their Service before it fails.
*/}}
{{- define "quorate.refuseRenaming" -}}
{{- $selector := include "quorate.matchLabels" . }}
{{- range (include "quorate.found" (list . "apps/v1" "StatefulSet" "") | fromJson).items }}
{{- $release := dig "annotations" "meta.helm.sh/release-name" "" .metadata }}
{{- $chart := dig "labels" "helm.sh/chart" "quorate-0.1.0" .metadata }}
{{- $isOwn := and (eq $release $.Release.Name) (regexMatch (printf `^%s-\d+\.` $.Chart.Name) $chart) }}
{{- $isOwn = and $isOwn (eq (first .spec.template.spec.containers).name "quorate") }}
{{- if and $isOwn (ne (toJson .spec.selector.matchLabels) $selector) }}
{{- $values := "scopedNames, nameOverride and fullnameOverride" }}
{{- fail (printf "StatefulSet %s cannot be renamed: keep %s as installed" .metadata.name $values) }}
{{- end }}
{{- end }}
{{- end }}
