{{- /* The job that brings the group to what the values want, whatever it finds. */ -}}
{{- $name := include "quorate.fullname" . }}
{{- $restore := default dict .Values.restore }}
{{- if and $restore.from (not (include "quorate.isAutomated" .)) }}
{{- fail "restore.from needs automation.enabled: clear it, and see \"Repair without Helm\" in docs/kubernetes-without-helm.md" }}
{{- end }}
{{- if and (include "quorate.isAutomated" .) (not (include "quorate.survivor" .)) }}
{{- $recovery := include "quorate.fitted" (list . "-recover" 63) }}
{{- $args := list (print "--recovery=" $recovery) }}
{{- $rules := list (list "statefulsets" "get") (list "services" "get patch") (list "jobs" "get delete" (list $recovery)) }}
{{- $rules = concat $rules (list (list "pods" "get delete") (list "pods/eviction" "create") (list "pods/log" "get")) }}
{{- $rules = append $rules (list "persistentvolumeclaims" "get patch delete") }}
{{- $metrics := and (.Values.monitoring).enabled (include "quorate.hasTokens" .) }}
{{- range $purpose, $isWanted := dict "backup" (include "quorate.hasBackupToken" .) "metrics" $metrics }}
{{- if $isWanted }}
{{- $args = append $args (printf "--%s-token" $purpose) }}
{{- $rules = append $rules (list "secrets" "get create patch" (list (printf "%s-%s-token" $name $purpose))) }}
{{- end }}
{{- end }}
{{- range $user, $role := include "quorate.clients" . | fromJson }}
{{- $args = append $args (printf "--client=%s=%s" $user $role) }}
{{- $rules = append $rules (list "secrets" "get" (list (printf "%s-%s" $user $name))) }}
{{- end }}

{{- $claim := include "quorate.backupClaim" . | fromJson }}
{{- $hasFiles := or .Values.backup.enabled $claim }}
{{- $isLive := include "quorate.isLive" . }}
{{- $members := include "quorate.members" . | fromYamlArray }}
{{- $job := dict "root" . "job" "rollout" "command" "rollout" "phase" "post" "rules" $rules "args" $args }}
{{- $first := dict "root" . "job" "bootstrap" "command" "rollout" "rules" $rules "files" $hasFiles }}
{{- $_ := set $first "args" (append $args "--only-first-group") }}
{{- /* Nothing else binds the claim before the first backup, and Argo CD would wait for that. */}}
{{- $_ := set $job "files" (and .Values.backup.enabled (not $isLive)) }}
{{- if include "quorate.isRestoring" . }}
{{- $isFile := ne $restore.from "continuous" }}
{{- if and $isFile $isLive (not $hasFiles) }}
{{- fail (printf "there is no claim %s-backups with backup files: restore.from=continuous takes the bucket" $name) }}
{{- end }}
{{- $confirmation := ternary "--dry-run" (print "--confirm=" $restore.confirmed) (not $restore.confirmed) }}
{{- $source := include "quorate.restoreSource" (list . $restore.from) | fromYamlArray }}
{{- $_ := set $job "args" (concat $args (list "restore") $source $members (list $confirmation) (default list $restore.args)) }}
{{- $_ := set (set $job "restores" true) "scratch" (not $isFile) }}
{{- $_ := set $job "account" (include "quorate.bucketAccount" .) }}
{{- $_ := set $job "files" (or $job.files $isFile) }}
{{- else if include "quorate.isBootstrapping" . }}
{{- $bootstrap := prepend $members "bootstrap" }}
{{- if .Values.bootstrapOnUpgrade }}{{ $bootstrap = append $bootstrap "--again" }}{{ end }}
{{- if $hasFiles }}{{ $bootstrap = append $bootstrap "--backup-dir=/backups" }}{{ end }}
{{- with include "quorate.memoryLimit" . }}{{ $bootstrap = append $bootstrap (print "--quota-for-memory=" .) }}{{ end }}
{{- /* Hooks outlast `helm uninstall`, and the claim could not be deleted while this pod names it. */}}
{{- $_ := set $job "isFleeting" $isLive }}
{{- range $other, $one := dict "bootstrap" $job "rollout" $first }}
{{- $_ := set (set $one "args" (concat $one.args $bootstrap)) "files" $hasFiles }}
{{- if $isLive }}
{{- $beside := include "quorate.jobName" (dict "root" $ "job" $other) }}
{{- $_ := set $one "args" (append $one.args (print "--beside=" $beside)) }}
{{- $_ := set $one "rules" (append $rules (list "jobs" "get" (list $beside))) }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
With --wait, and so under Flux, Helm begins the hook only when the rest of the release is ready. The
claim is not ready until a pod mounts it, and the pods of a parent chart may need the group.
*/}}
{{- $jobs := list $job }}
{{- $isUnbound := and .Values.backup.enabled (ne (dig "status" "phase" "" $claim) "Bound") }}
{{- if and $isLive (or $isUnbound (include "quorate.isBootstrapping" .)) }}
{{- $jobs = append $jobs $first }}
{{- end }}
{{- range $jobs }}
{{- include "quorate.job" . }}
      containers:
        - {{ include "quorate.callingContainer" . | indent 10 | trim }}
          {{- if .restores }}
          {{- include "quorate.bucketEnv" $ | nindent 10 }}
          {{- end }}
          env:
            {{- include "quorate.domain" $ | nindent 12 }}
            {{- include "quorate.releaseEnv" $ | indent 12 }}
            {{- include "quorate.env" $ | nindent 12 }}
          volumeMounts:
            {{- if .scratch }}
            - {name: scratch, mountPath: /tmp}
            {{- end }}
            {{- if .files }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- include "quorate.mounts" $ | nindent 12 }}
      volumes:
        {{- if .scratch }}
        - {name: scratch, emptyDir: {}}
        {{- end }}
        {{- if .files }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ $name }}-backups}
        {{- end }}
        {{- include "quorate.volumes" $ | nindent 8 }}
{{- end }}
{{- end }}
