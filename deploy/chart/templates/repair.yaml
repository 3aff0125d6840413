{{- if .Values.repair.restore }}
{{- $continuous := eq .Values.repair.restore "continuous" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-restore
spec:
  backoffLimit: 20
  template:
    spec:
      restartPolicy: OnFailure
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: restore
          {{- include "quorate.container" . | nindent 10 }}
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
            {{- include "quorate.tlsEnv" . | nindent 12 }}
          volumeMounts:
            {{- if $continuous }}
            - {name: scratch, mountPath: /tmp}
            {{- else }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- include "quorate.tlsMount" . | nindent 12 }}
      volumes:
        {{- if $continuous }}
        - {name: scratch, emptyDir: {}}
        {{- else }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}
        {{- end }}
        {{- include "quorate.tlsVolume" . | nindent 8 }}
{{- else if .Values.repair.survivor }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-recover
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: recover
          {{- include "quorate.container" . | nindent 10 }}
          args:
            - member
            - recover
            - --data-dir=/var/lib/quorate/data
            {{- if .Values.repair.confirmed }}
            - --yes
            {{- end }}
          env:
            {{- include "quorate.tlsEnv" . | default "[]" | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            {{- include "quorate.tlsMount" . | nindent 12 }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ .Release.Name }}-{{ .Values.repair.survivor }}}
        {{- include "quorate.tlsVolume" . | nindent 8 }}
{{- end }}
