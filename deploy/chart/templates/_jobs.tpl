{{/*
What the jobs share that run `quorate kubernetes`. `helm upgrade --reuse-values` hands on the values
of the first installation, which may have none of theirs, so the defaults are repeated here.
*/}}

{{- define "quorate.isAutomated" -}}
{{ if dig "enabled" true (default dict .Values.automation) }}true{{ end }}
{{- end }}

{{/* Takes `confirmed` and the name of that value. */}}
{{- define "quorate.confirmation" -}}
{{- if not (first .) }}--dry-run
{{- else if kindIs "string" (first .) }}--confirm={{ first . }}
{{- else }}
{{- $remedy := printf "set %s=false to see the plan, and then %s=CODE" (last .) (last .) }}
{{- fail (printf "%s=true would confirm any later plan too. Each plan has the code that confirms it: %s" (last .) $remedy) }}
{{- end }}
{{- end }}

{{- define "quorate.hasTokens" -}}
{{ if and (include "quorate.isAutomated" .) (or .Values.tls.enabled (.Values.login).adminSecret) }}true{{ end }}
{{- end }}

{{- define "quorate.hasBackupToken" -}}
{{ if and .Values.backup.enabled (not (.Values.login).backupSecret) }}{{ include "quorate.hasTokens" . }}{{ end }}
{{- end }}

{{- define "quorate.issues" -}}
{{- $tls := .Values.tls }}
{{- if and $tls.enabled (not $tls.secret) (not ($tls.certManager).enabled) }}{{ include "quorate.isAutomated" . }}{{ end }}
{{- end }}

{{- define "quorate.validFor" -}}
{{ .Values.tls.validFor | default "8760h" }}
{{- end }}

{{/* Clients in the namespace use the short names, for which Go accepts no wildcard. */}}
{{- define "quorate.hosts" -}}
{{- $name := include "quorate.fullname" . }}
{{- $hosts := list $name "localhost" }}
{{- range list "" ".svc" ".svc.cluster.local" }}
{{- $domain := printf "%s.%s%s" $name $.Release.Namespace . }}
{{- $hosts = concat $hosts (list $domain (print "*." $domain)) }}
{{- end }}
{{- range untilStep 1 6 1 }}
{{- $hosts = append $hosts (printf "%s-%d.%s" $name . $name) }}
{{- end }}
{{- concat $hosts (default list .Values.tls.extraHosts) | join "," }}
{{- end }}

{{/* The role of each user who gets a certificate, as JSON. */}}
{{- define "quorate.clients" -}}
{{- $clients := dict }}
{{- if include "quorate.issues" . }}
{{- range $user, $role := dig "clients" (dict "milvus" "worker") .Values.tls }}
{{- if $role }}{{ $clients = set $clients $user $role }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $clients }}
{{- end }}

{{/* The flags and the rules with which a job makes certificates, as JSON. */}}
{{- define "quorate.issuing" -}}
{{- $name := include "quorate.fullname" . }}
{{- $args := list (print "--host=" (include "quorate.hosts" .)) (print "--valid-for=" (include "quorate.validFor" .)) }}
{{- $secrets := list (print $name "-ca") (print $name "-tls") }}
{{- range $user, $_ := include "quorate.clients" . | fromJson }}
{{- $args = append $args (print "--client=" $user) }}
{{- $secrets = append $secrets (printf "%s-%s" $user $name) }}
{{- end }}
{{- dict "args" $args "rules" (list (list "secrets" "get create patch" $secrets)) | toJson }}
{{- end }}

{{/*
Takes `root`, and for a hook its `phase`, which is `pre` or `post`. Argo CD would begin a `post` hook
only once all pods are ready, which is what that hook is to bring about. With a phase before it, a
sync also waits for those pods to the end, so the plan of a restore, after which they stay empty,
gets none.
*/}}
{{- define "quorate.hookNotes" -}}
{{- $notes := dict }}
{{- with .phase }}
{{- $notes = dict "helm.sh/hook" (printf "%s-install,%s-upgrade,%s-rollback" . . .) }}
{{- if not (include "quorate.isLive" $.root) }}
{{- $isEarly := and (eq . "pre") (not ($.root.Values.restore).from) }}
{{- $wave := "argocd.argoproj.io/sync-wave" }}
{{- $notes = set $notes "argocd.argoproj.io/hook" (ternary "PreSync" "Sync" $isEarly) }}
{{- $notes = set $notes $wave (get (default dict $.root.Values.commonAnnotations) $wave | default "0") }}
{{- end }}
{{- end }}
{{- toJson $notes }}
{{- end }}

{{/*
Takes `root` and `job`. Each run has a name of its own: `kubectl apply` cannot
change a job, and would take a finished one for the new one. A renderer that is told the cluster's
kinds gets the same name for the same values, since Argo CD renders again during a sync, and
replaces a hook itself. A recovery has one name, by which the next job deletes it.
*/}}
{{- define "quorate.jobName" -}}
{{- $run := "" }}
{{- if include "quorate.isLive" .root }}
{{- $run = ternary "" (print "-" .root.Release.Revision) (eq .job "recover") }}
{{- else if .root.Capabilities.APIVersions.Has "apps/v1/StatefulSet" }}
{{- $run = list .root.Values .root.Chart.Version | toJson | sha256sum | trunc 8 | print "-" }}
{{- else }}
{{- $run = randAlphaNum 8 | lower | print "-" }}
{{- end }}
{{- include "quorate.fitted" (list .root (print "-" .job $run) 63) }}
{{- end }}

{{/*
The Secrets in which Helm would record a rollback to this revision, as JSON. By default it keeps ten
revisions, so twice as many are enough.
*/}}
{{- define "quorate.rollbacks" -}}
{{- $names := list }}
{{- range untilStep 1 21 1 }}
{{- $names = append $names (printf "sh.helm.release.v1.%s.v%d" $.Release.Name (add $.Release.Revision .)) }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{- define "quorate.isHelmHook" -}}
{{ if .phase }}{{ include "quorate.isLive" .root }}{{ end }}
{{- end }}

{{/*
Takes `root`, `job`, and optionally `phase` and `account`. Each of the `rules` is a resource, its
verbs, and for Secrets and jobs their names; the other names are those of the release's own objects.
*/}}
{{- define "quorate.rights" -}}
{{- $name := include "quorate.fullname" .root }}
{{- $own := dict "statefulsets" (list $name) "services" (list $name) "pods" list "persistentvolumeclaims" list }}
{{- range untilStep 1 6 1 }}
{{- $_ := set $own "pods" (append $own.pods (printf "%s-%d" $name .)) }}
{{- $_ := set $own "persistentvolumeclaims" (append $own.persistentvolumeclaims (printf "data-%s-%d" $name .)) }}
{{- end }}
{{- $rules := .rules }}
{{- if include "quorate.isHelmHook" . }}
{{- $rules = append $rules (list "jobs" "get" (list (include "quorate.jobName" .))) }}
{{- $rules = append $rules (list "secrets" "get delete" (include "quorate.rollbacks" .root | fromJsonArray)) }}
{{- end }}
{{- $notes := include "quorate.hookNotes" . | fromJson }}
{{- if .phase }}
{{- $notes = set $notes "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- end }}
{{- $metadata := include "quorate.metadata" (dict "root" .root "suffix" (print "-" .job) "annotations" $notes) }}
{{- if not .account }}
---
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ $metadata }}
rules:
  {{- range $rules }}
  {{- $resource := first . }}
  - apiGroups: [{{ get (dict "statefulsets" "apps" "jobs" "batch") $resource | quote }}]
    resources: [{{ $resource }}]
    verbs: {{ splitList " " (index . 1) | toJson }}
    resourceNames: {{ get $own (splitList "/" $resource | first) | default (last .) | toJson }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ .job }}}
subjects:
  - kind: ServiceAccount
    name: {{ .account | default (printf "%s-%s" $name .job) | quote }}
    namespace: {{ quote .root.Release.Namespace }}
{{- end }}

{{/* Takes the same and optionally `deadline` and `isFleeting`, and gives the rights and the beginning of a job. */}}
{{- define "quorate.job" -}}
{{- $notes := include "quorate.hookNotes" . | fromJson }}
{{- if .phase }}
{{- $notes = merge $notes (dict "helm.sh/hook-weight" "1" "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed") }}
{{- end }}
{{- if .isFleeting }}
{{- $notes = set $notes "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- end }}
{{- include "quorate.rights" . }}
---
apiVersion: batch/v1
kind: Job
{{ include "quorate.metadata" (dict "root" .root "name" (include "quorate.jobName" .) "annotations" $notes) }}
spec:
  backoffLimit: 0
  # A pod that a drain has taken is replaced, and goes on where that one was.
  podFailurePolicy:
    rules:
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
  {{- with .deadline }}
  activeDeadlineSeconds: {{ . }}
  {{- end }}
  {{- /* Flux would take an ordinary job that is gone for drift. The next upgrade removes it. */}}
  {{- if .phase }}
  ttlSecondsAfterFinished: 600
  {{- end }}
  {{- include "quorate.callingPod" . | nindent 2 }}
{{- end }}

{{/* Takes `root`, `job` and optionally `account`, and begins the template of a pod that calls Kubernetes. */}}
{{- define "quorate.callingPod" -}}
template:
  {{- include "quorate.podMetadata" (pick . "root" "job") | nindent 2 }}
  spec:
    restartPolicy: Never
    # It has nothing to finish, and must not go on beside the job of a rollback.
    terminationGracePeriodSeconds: 1
    serviceAccountName: {{ .account | default (printf "%s-%s" (include "quorate.fullname" .root) .job) | quote }}
    automountServiceAccountToken: true
    {{- include "quorate.anyPod" .root | indent 4 }}
{{- end }}

{{/* Takes `root`, `job`, `args` and optionally `phase`, `command` and `image`. */}}
{{- define "quorate.callingContainer" -}}
{{- $root := .root -}}
name: {{ .job }}
{{ include "quorate.jobContainer" $root | fromYaml | merge (dict "image" (.image | default ($root.Values.automation).image)) | toYaml }}
args:
  - kubernetes
  - --name={{ include "quorate.fullname" $root }}
  - --chart={{ $root.Chart.AppVersion }}
  - --members={{ include "quorate.count" $root }}
  - --patience={{ ($root.Values.automation).patience | default "4m" }}
  {{- if and (include "quorate.isLive" $root) (ne .job "renew") }}
  - --job={{ include "quorate.jobName" . }}
  {{- end }}
  {{- if include "quorate.isHelmHook" . }}
  - --rollbacks={{ include "quorate.rollbacks" $root | fromJsonArray | join "," }}
  {{- end }}
  - {{ .command | default .job }}
  {{- include "quorate.items" .args | indent 2 }}
{{- end }}

{{/* In memory, because the CA's key is copied there. */}}
{{- define "quorate.scratch" -}}
- {name: scratch, emptyDir: {medium: Memory}}
{{- end }}
