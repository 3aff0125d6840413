{{- /*
Without the chart's jobs; with them, rollout.yaml does this. It gives no consent for a new Milvus:
after the loss of all volumes that would let Milvus start empty, and delete its files.
*/ -}}
{{- $isInstalled := include "quorate.installed" . | fromJson -}}
{{- $isWanted := and .Values.bootstrap (not .Values.repair.restore) (not (include "quorate.isAutomated" .)) -}}
{{- if and $isWanted (or .Values.bootstrapOnUpgrade (not $isInstalled)) -}}
{{- $claim := print (include "quorate.fullname" .) "-backups" -}}
{{- $hasFiles := or .Values.backup.enabled (include "quorate.backupClaim" . | fromJson) -}}
apiVersion: batch/v1
kind: Job
{{ include "quorate.metadata" (dict "root" . "suffix" "-bootstrap") }}
spec:
  backoffLimit: 20
  template:
    {{- include "quorate.podMetadata" (dict "root" . "job" "bootstrap") | nindent 4 }}
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: bootstrap
          {{- include "quorate.jobContainer" . | nindent 10 }}
          args:
            - member
            - bootstrap
            {{- $memory := include "quorate.memoryLimit" . }}
            {{- if and (not $isInstalled) $memory }}
            - --quota-for-memory={{ $memory }}
            {{- end }}
            {{- include "quorate.members" . | trim | nindent 12 }}
          env:
            {{- if $hasFiles }}
            - {name: QUORATE_BOOTSTRAP_BACKUP_DIR, value: /backups}
            {{- end }}
            {{- include "quorate.founding" . | nindent 12 }}
          volumeMounts:
            {{- if $hasFiles }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- include "quorate.mounts" . | nindent 12 }}
      volumes:
        {{- if $hasFiles }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ $claim }}}
        {{- end }}
        {{- include "quorate.volumes" . | nindent 8 }}
{{- end }}
