{{/*
What the chart reads of the cluster. It only spares the jobs work that they would find done: they
look again, because `helm template` and Argo CD show nothing here, and a rollback renders nothing.
*/}}

{{/* Takes the root, a version, a kind and a name. As JSON; an empty name gives the list. */}}
{{- define "quorate.found" -}}
{{ lookup (index . 1) (index . 2) (first .).Release.Namespace (last .) | toJson }}
{{- end }}

{{/* Whether Helm itself applies this, and so runs the hooks. Even an empty list has `items`. */}}
{{- define "quorate.isLive" -}}
{{ if hasKey (include "quorate.found" (list . "apps/v1" "StatefulSet" "") | fromJson) "items" }}true{{ end }}
{{- end }}

{{- define "quorate.installed" -}}
{{ include "quorate.found" (list . "apps/v1" "StatefulSet" (include "quorate.fullname" .)) }}
{{- end }}

{{- define "quorate.backupClaim" -}}
{{ include "quorate.found" (list . "v1" "PersistentVolumeClaim" (print (include "quorate.fullname" .) "-backups")) }}
{{- end }}

{{/* Takes the root and the name of an annotation that a job has put on the Service. */}}
{{- define "quorate.noted" -}}
{{- $service := include "quorate.found" (list (first .) "v1" "Service" (include "quorate.fullname" (first .))) }}
{{- fromJson $service | dig "metadata" "annotations" (last .) "" }}
{{- end }}

{{- define "quorate.hasHadGroup" -}}
{{- $noted := include "quorate.noted" (list . "quorate/group") }}
{{- $ready := include "quorate.installed" . | fromJson | dig "status" "readyReplicas" 0 }}
{{- if or (eq $noted "formed") (and $ready (not $noted)) }}true{{ end }}
{{- end }}

{{- define "quorate.isBootstrapping" -}}
{{- $isNew := or .Values.bootstrapOnUpgrade (not (include "quorate.hasHadGroup" .)) }}
{{- if and .Values.bootstrap $isNew (not (.Values.restore).from) }}true{{ end }}
{{- end }}

{{- define "quorate.isRestoring" -}}
{{- $spent := include "quorate.noted" (list . "quorate/restored") | splitList " " }}
{{- if and (.Values.restore).from (not (has .Values.restore.confirmed (compact $spent))) }}true{{ end }}
{{- end }}

{{/*
The member to recover from, while a recovery is under way. Its preview stops the members, so a
confirmation beside members that are to run is left over: after an upgrade that has failed,
`--reuse-values` takes the values of the one before.
*/}}
{{- define "quorate.survivor" -}}
{{- $replicas := include "quorate.installed" . | fromJson | dig "spec" "replicas" 0 | int }}
{{- if not (and (.Values.recover).confirmed $replicas) }}
{{- with (.Values.recover).survivor }}{{ . }}{{ end }}
{{- end }}
{{- end }}
