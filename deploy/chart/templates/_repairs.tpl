{{/* What the jobs of repair.yaml share with those of rollout.yaml and recover.yaml. */}}

{{/* Takes the root and what is to be restored, and gives the first arguments of `backup restore`. */}}
{{- define "quorate.restoreSource" -}}
{{- if eq (last .) "continuous" -}}
- {{ include "quorate.bucket" (first .) | required "set continuousBackup.to" | quote }}
{{- else if eq (last .) "newest" -}}
- --newest-file
- /backups
{{- else -}}
- {{ print "/backups/" (last .) | quote }}
{{- end }}
{{- end }}

{{/* Takes `root`, `from` and `args`. */}}
{{- define "quorate.restorePod" -}}
{{- $root := .root }}
{{- $continuous := eq .from "continuous" -}}
template:
  {{- include "quorate.podMetadata" (dict "root" $root "job" "restore") | nindent 2 }}
  spec:
    restartPolicy: OnFailure
    {{- include "quorate.pod" $root | nindent 4 }}
    containers:
      - name: restore
        {{- include "quorate.jobContainer" $root | nindent 8 }}
        args:
          - backup
          - restore
          {{- include "quorate.restoreSource" (list $root .from) | nindent 10 }}
          {{- include "quorate.members" $root | trim | nindent 10 }}
          {{- include "quorate.items" .args | indent 10 }}
        {{- /* Also for a file: the bucket has the later users. */}}
        {{- include "quorate.bucketEnv" $root | nindent 8 }}
        env:
          {{- include "quorate.founding" $root | nindent 10 }}
        volumeMounts:
          {{- if $continuous }}
          - {name: scratch, mountPath: /tmp}
          {{- else }}
          - {name: backups, mountPath: /backups}
          {{- end }}
          {{- include "quorate.mounts" $root | nindent 10 }}
    volumes:
      {{- if $continuous }}
      - {name: scratch, emptyDir: {}}
      {{- else }}
      - name: backups
        persistentVolumeClaim: {claimName: {{ include "quorate.fullname" $root }}-backups}
      {{- end }}
      {{- include "quorate.volumes" $root | nindent 6 }}
{{- end }}

{{- define "quorate.survivorAccess" -}}
env:
  {{- include "quorate.env" . | default "[]" | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /var/lib/quorate}
  {{- include "quorate.mounts" . | nindent 2 }}
{{ include "quorate.bucketEnv" . }}
{{- end }}

{{/* Takes the root and the survivor's number. */}}
{{- define "quorate.survivorVolumes" -}}
- name: data
  persistentVolumeClaim: {claimName: data-{{ include "quorate.fullname" (first .) }}-{{ last . }}}
{{ include "quorate.volumes" (first .) }}
{{- end }}
