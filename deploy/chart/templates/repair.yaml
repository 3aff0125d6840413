{{- /* For those who apply the output of `helm template`. Helm itself runs rollout.yaml and recover.yaml. */ -}}
{{- $repair := .Values.repair -}}
{{- $confirmation := list $repair.confirmed "repair.confirmed" -}}
{{- if $repair.restore }}
{{- $args := append $repair.restoreArgs (include "quorate.confirmation" $confirmation) }}
---
apiVersion: batch/v1
kind: Job
{{ include "quorate.metadata" (dict "root" . "suffix" "-restore") }}
spec:
  backoffLimit: 20
  # A finished job would keep `kubectl apply` from starting the next restore.
  ttlSecondsAfterFinished: 3600
  {{- include "quorate.restorePod" (dict "root" . "from" $repair.restore "args" $args) | nindent 2 }}
{{- else if $repair.survivor }}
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
            - {{ include "quorate.confirmation" $confirmation | quote }}
          {{- include "quorate.survivorAccess" . | nindent 10 }}
      volumes:
        {{- include "quorate.survivorVolumes" (list . $repair.survivor) | nindent 8 }}
{{- end }}
