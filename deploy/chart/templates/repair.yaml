{{- $name := include "quorate.fullname" . -}}
{{- if .Values.repair.restore }}
{{- $continuous := eq .Values.repair.restore "continuous" }}
---
apiVersion: batch/v1
kind: Job
{{ include "quorate.metadata" (dict "root" . "suffix" "-restore") }}
spec:
  backoffLimit: 20
  # A finished job would keep `kubectl apply` from starting the next restore.
  ttlSecondsAfterFinished: 3600
  template:
    {{- include "quorate.podMetadata" (dict "root" . "job" "restore") | nindent 4 }}
    spec:
      restartPolicy: OnFailure
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: restore
          {{- include "quorate.jobContainer" . | nindent 10 }}
          args:
            - snapshot
            - restore
            {{- if $continuous }}
            - {{ include "quorate.bucket" . | required "set continuousBackup.to" | quote }}
            {{- else }}
            - {{ print "/backups/" .Values.repair.restore | quote }}
            {{- end }}
            {{- include "quorate.members" . | trim | nindent 12 }}
            {{- range .Values.repair.restoreArgs }}
            - {{ quote . }}
            {{- end }}
          {{- if $continuous }}
          {{- include "quorate.bucketEnv" . | nindent 10 }}
          {{- end }}
          env:
            {{- include "quorate.domain" . | nindent 12 }}
            {{- include "quorate.env" . | nindent 12 }}
          volumeMounts:
            {{- if $continuous }}
            - {name: scratch, mountPath: /tmp}
            {{- else }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- include "quorate.mounts" . | nindent 12 }}
      volumes:
        {{- if $continuous }}
        - {name: scratch, emptyDir: {}}
        {{- else }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ $name }}-backups}
        {{- end }}
        {{- include "quorate.volumes" . | nindent 8 }}
{{- else if .Values.repair.survivor }}
---
apiVersion: batch/v1
kind: Job
{{ include "quorate.metadata" (dict "root" . "suffix" "-recover") }}
spec:
  backoffLimit: 0
  template:
    {{- include "quorate.podMetadata" (dict "root" . "job" "recover") | nindent 4 }}
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: recover
          {{- include "quorate.jobContainer" . | nindent 10 }}
          args:
            - member
            - recover
            - --data-dir=/var/lib/quorate/data
            {{- if .Values.repair.confirmed }}
            - --yes
            {{- end }}
          {{- if include "quorate.bucket" . }}
          {{- include "quorate.bucketEnv" . | nindent 10 }}
          {{- end }}
          env:
            {{- include "quorate.env" . | default "[]" | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            {{- include "quorate.mounts" . | nindent 12 }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $name }}-{{ .Values.repair.survivor }}}
        {{- include "quorate.volumes" . | nindent 8 }}
{{- end }}
