{{- if .Values.backup.enabled -}}
{{- $members := list -}}
{{- range list 1 2 3 -}}
{{- $members = append $members (printf "%s-%d.$(DOMAIN):7420" $.Release.Name .) -}}
{{- end -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  annotations: {helm.sh/resource-policy: keep}
spec:
  {{- include "quorate.claim" .Values.backup.storage | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 1800
      template:
        spec:
          restartPolicy: OnFailure
          {{- include "quorate.pod" . | nindent 10 }}
          containers:
            - name: backup
              {{- include "quorate.container" . | nindent 14 }}
              args: [snapshot, save, --dir=/backups, --keep={{ int .Values.backup.keep }}]
              env:
                {{- include "quorate.domain" . | nindent 16 }}
                - {name: QUORATE_COORDINATORS, value: {{ join "," $members | quote }}}
                {{- if .Values.tls.enabled }}
                - {name: QUORATE_CA_FILE, value: /tls/ca.pem}
                - {name: QUORATE_TOKEN_FILE, value: /user/backup.token}
                {{- end }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                {{- if .Values.tls.enabled }}
                - {name: tls, mountPath: /tls, readOnly: true}
                - {name: user, mountPath: /user, readOnly: true}
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}
            {{- if .Values.tls.enabled }}
            - name: tls
              secret:
                secretName: {{ include "quorate.secret" . }}
                items: [{key: ca.pem, path: ca.pem}]
            - name: user
              secret: {secretName: {{ .Release.Name }}-backup, defaultMode: 0440}
            {{- end }}
{{- end }}
