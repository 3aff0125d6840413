{{/*
With automation.enabled=false the templates give the manifests in ../../kubernetes, whose comments explain
them. tests/deploy/test_chart.py fails when the two differ.
*/}}

{{- define "quorate.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "quorate.secret" -}}
{{ .Values.tls.secret | default (print (include "quorate.fullname" .) "-tls") | quote }}
{{- end }}

{{/*
Pods get the whole of each Secret that these values name. A running release may have a Secret of
its own under that name, from a chart that made no CA.
*/}}
{{- define "quorate.refuseCaSecret" -}}
{{- $ca := print (include "quorate.fullname" .) "-ca" }}
{{- range list "tls.secret" "login.adminSecret" "login.backupSecret" "continuousBackup.secret" }}
{{- $path := splitList "." . }}
{{- $named := get (get $.Values (first $path) | default dict) (last $path) | toString }}
{{- if and (eq $ca $named) (not (include "quorate.installed" $ | fromJson)) }}
{{- $why := "the chart keeps the CA's key under that name, and pods would get it" }}
{{- fail (printf "%s must not be %s: %s. Leave it empty, or name another Secret" . $ca $why) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.caKey" -}}
{{ if (.Values.tls.certManager).enabled }}ca.crt{{ else }}ca.pem{{ end }}
{{- end }}

{{/*
Takes the root and the name of a value. Under `helm upgrade --reuse-values`, a release of the first
chart has none of the newer values, not even their defaults, and must keep its contexts.
*/}}
{{- define "quorate.context" -}}
{{- $values := (first .).Values }}
{{- $context := dict }}
{{- if not (hasKey $values "fullnameOverride") }}
{{- $context = get (include "quorate.firstContexts" . | fromYaml) (last .) }}
{{- end }}
{{- range $key, $value := get $values (last .) | default dict }}
{{- $context = set $context $key $value }}
{{- if has (toJson $value) (list "null" `""`) }}{{ $context = omit $context $key }}{{ end }}
{{- end }}
{{- if dig "enabled" true $context }}
{{- include "quorate.given" (dict "securityContext" (omit $context "enabled")) }}
{{- end }}
{{- end }}

{{- define "quorate.firstContexts" -}}
podSecurityContext: {runAsNonRoot: true, fsGroup: 7420, seccompProfile: {type: RuntimeDefault}}
securityContext:
  {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{/* That of the members, if the values give them one. */}}
{{- define "quorate.account" -}}
{{- $account := default dict .Values.serviceAccount }}
{{- if and $account.annotations (not $account.create) }}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true: annotate an account of your own yourself" }}
{{- end }}
{{- $account.name | default (ternary (include "quorate.fullname" .) "" (not (not $account.create))) }}
{{- end }}

{{/*
The same for a job that reads their bucket and may need its cloud role. The job's rights then go to
that account, so every other job has one of its own.
*/}}
{{- define "quorate.bucketAccount" -}}
{{- if and (include "quorate.bucketEnv" .) (not (.Values.continuousBackup).secret) }}
{{- include "quorate.account" . }}
{{- end }}
{{- end }}

{{- define "quorate.pod" -}}
automountServiceAccountToken: false
{{- include "quorate.given" (dict "serviceAccountName" (include "quorate.account" .)) }}
{{- include "quorate.anyPod" . }}
{{- end }}

{{/* Also for the pods that have an account of their own. */}}
{{- define "quorate.anyPod" -}}
{{- include "quorate.context" (list . "podSecurityContext") }}
{{- include "quorate.given" (pick .Values "nodeSelector" "tolerations" "priorityClassName") }}
{{- $secrets := list }}
{{- range list (.Values.global).imagePullSecrets .Values.imagePullSecrets | compact }}
{{- range . }}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) | uniq }}
{{- end }}
{{- end }}
{{- include "quorate.given" (dict "imagePullSecrets" $secrets) }}
{{- end }}

{{/* `affinity` adds to `spreadBy`: two members on one node would take the quorum with it. */}}
{{- define "quorate.placement" -}}
{{- $members := dict "labelSelector" (dict "matchLabels" (include "quorate.selector" . | fromYaml)) }}
{{- $affinity := deepCopy (default dict .Values.affinity) }}
{{- with .Values.spreadBy }}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $apart := default dict $affinity.podAntiAffinity }}
{{- $terms := append (get $apart $required | default list) (merge (dict "topologyKey" .) $members) }}
{{- $affinity = set $affinity "podAntiAffinity" (set $apart $required $terms) }}
{{- end }}
{{- $spread := list }}
{{- range .Values.topologySpreadConstraints }}
{{- $spread = append $spread (ternary . (merge (deepCopy .) $members) (hasKey . "labelSelector")) }}
{{- end }}
{{- include "quorate.given" (dict "affinity" $affinity "topologySpreadConstraints" $spread) }}
{{- end }}

{{- define "quorate.container" -}}
image: {{ quote .Values.image }}
{{- include "quorate.given" (pick .Values "imagePullPolicy") }}
{{- include "quorate.context" (list . "securityContext") }}
{{- end }}

{{- define "quorate.jobContainer" -}}
{{ include "quorate.container" . }}
{{- include "quorate.given" (dict "resources" .Values.jobResources) }}
{{- end }}

{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ quote .size }}}
{{- with .className }}
storageClassName: {{ ternary "" . (eq . "-") | quote }}
{{- end }}
{{- end }}

{{- define "quorate.domain" -}}
- name: NAMESPACE
  valueFrom:
    fieldRef: {fieldPath: metadata.namespace}
- name: DOMAIN
  value: {{ include "quorate.fullname" . }}.$(NAMESPACE).svc
{{- end }}

{{- define "quorate.count" -}}
{{ .Values.members | default 3 }}
{{- end }}

{{/* A variable, because restore arguments may have the flag, which cannot be given twice. */}}
{{- define "quorate.founding" -}}
{{ include "quorate.domain" . }}
- {name: QUORATE_WAIT_FOR_MEMBERS, value: 4m}
{{ include "quorate.env" . }}
{{- end }}

{{/* So that remedies name Helm's commands, which need a release, the jobs and top-level values. */}}
{{- define "quorate.releaseEnv" -}}
{{- if and .Chart.IsRoot (include "quorate.isAutomated" .) (include "quorate.isLive" .) }}
- {name: QUORATE_HELM_RELEASE, value: {{ quote .Release.Name }}}
{{- end }}
{{- end }}

{{/* Every group has its first three members. The addresses need the variable DOMAIN. */}}
{{- define "quorate.firstMembers" -}}
{{- $members := list }}
{{- range list 1 2 3 }}
{{- $members = append $members (printf "%s-%d.$(DOMAIN):7420" (include "quorate.fullname" $) .) }}
{{- end }}
{{- join "," $members }}
{{- end }}

{{- define "quorate.coordinators" -}}
{{- include "quorate.domain" . }}
- {name: QUORATE_COORDINATORS, value: {{ include "quorate.firstMembers" . | quote }}}
{{- end }}

{{- define "quorate.members" -}}
{{- range untilStep 1 (include "quorate.count" . | add1 | int) 1 }}
{{- $host := printf "%s-%d.$(DOMAIN)" (include "quorate.fullname" $) . }}
- {{ . }}={{ $host }}:7421,{{ $host }}:7420
{{- end }}
{{- end }}

{{/* Values that `helm upgrade --reuse-values` hands on may have no continuousBackup. */}}
{{- define "quorate.bucket" -}}
{{ (.Values.continuousBackup).to | default "" }}
{{- end }}

{{/* Nothing if there is no bucket. With a cloud role there are no keys, and so no Secret. */}}
{{- define "quorate.bucketEnv" -}}
{{- if or (include "quorate.bucket" . | hasPrefix "s3://") (default "" .Values.milvusStorage | hasPrefix "s3://") -}}
{{- $named := (.Values.continuousBackup).secret -}}
envFrom:
  - secretRef:
      name: {{ $named | default (print (include "quorate.fullname" .) "-bucket") | quote }}
      {{- if not $named }}
      optional: true
      {{- end }}
{{- end }}
{{- end }}

{{/* A directory anywhere else would be lost with the pod, or with the volume that it is to outlast. */}}
{{- define "quorate.refuseUnmounted" -}}
{{- range $value, $path := dict "continuousBackup.to" (include "quorate.bucket" .) "milvusStorage" .Values.milvusStorage }}
{{- if regexMatch "^s3://[^/?]*(:.*)?@" (toString $path) }}
{{- fail (printf "%s has keys in it, which anyone who reads a pod could see: put them into the Secret of the bucket" $value) }}
{{- end }}
{{- $isPlaced := or (not $path) (regexMatch "^s3://[^/?]" (toString $path)) }}
{{- range $.Values.extraVolumeMounts }}
{{- $isPlaced = or $isPlaced (hasPrefix (print (clean .mountPath) "/") (print (clean (toString $path)) "/")) }}
{{- end }}
{{- if not $isPlaced }}
{{- $remedy := "give s3://BUCKET/PREFIX, or mount a share there with extraVolumes and extraVolumeMounts" }}
{{- fail (printf "%s is %s, which is neither a bucket nor on a mounted share: %s" $value $path $remedy) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Only some jobs have these, and the one that restores must not be the first to fail. */}}
{{- define "quorate.refuseTakenVolumes" -}}
{{- range .Values.extraVolumes }}
{{- if has .name (list "backups" "scratch") }}
{{- fail (printf "extraVolumes has the name %s, which the chart uses itself: choose another" .name) }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumeMounts }}
{{- if has (clean .mountPath) (list "/backups" "/tmp") }}
{{- fail (printf "extraVolumeMounts has the path %s, which the chart uses itself: choose another" .mountPath) }}
{{- end }}
{{- end }}
{{- end }}

{{/* This and the next two are for all pods but those of the backup job. */}}
{{- define "quorate.env" -}}
{{ include "quorate.ownEnv" . }}
{{- with .Values.milvusStorage }}
- {name: QUORATE_MILVUS__STORAGE, value: {{ quote . }}}
{{- end }}
{{- include "quorate.items" .Values.extraEnv }}
{{- end }}

{{- define "quorate.mounts" -}}
{{ include "quorate.ownMounts" . }}
{{- include "quorate.items" .Values.extraVolumeMounts }}
{{- end }}

{{- define "quorate.volumes" -}}
{{ include "quorate.ownVolumes" . }}
{{- include "quorate.items" .Values.extraVolumes }}
{{- end }}

{{- define "quorate.ownEnv" -}}
{{- if .Values.tls.enabled -}}
- {name: QUORATE_CA_FILE, value: /tls/ca.pem}
- {name: QUORATE_CERT_FILE, value: /tls/member.pem}
- {name: QUORATE_KEY_FILE, value: /tls/member.key}
{{- else if (.Values.login).adminSecret -}}
- {name: QUORATE_TOKEN_FILE, value: /user/admin.token}
- {name: QUORATE_TOKEN_WITHOUT_TLS, value: "true"}
{{- end }}
{{- end }}

{{- define "quorate.ownMounts" -}}
{{- if .Values.tls.enabled -}}
- {name: tls, mountPath: /tls, readOnly: true}
{{- else if (.Values.login).adminSecret -}}
- {name: user, mountPath: /user, readOnly: true}
{{- end }}
{{- end }}

{{- define "quorate.ownVolumes" -}}
{{- if .Values.tls.enabled -}}
- name: tls
  secret:
    secretName: {{ include "quorate.secret" . }}
    defaultMode: 0440
    {{- if (.Values.tls.certManager).enabled }}
    items:
      - {key: ca.crt, path: ca.pem}
      - {key: tls.crt, path: member.pem}
      - {key: tls.key, path: member.key}
    {{- end }}
{{- else if (.Values.login).adminSecret -}}
- name: user
  secret: {secretName: {{ quote .Values.login.adminSecret }}, defaultMode: 0440}
{{- end }}
{{- end }}
