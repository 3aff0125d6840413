{{- /*
No hook: one that runs after the pods are ready would wait forever. And no consent for a new Milvus:
after the loss of all volumes it would let Milvus start empty, and delete its files.
*/ -}}
{{- if include "quorate.isBootstrapping" . -}}
apiVersion: batch/v1
kind: Job
{{ include "quorate.metadata" (dict "root" . "suffix" "-bootstrap") }}
spec:
  backoffLimit: 20
  template:
    {{- include "quorate.podMetadata" (dict "root" . "job" "bootstrap") | nindent 4 }}
    spec:
      restartPolicy: OnFailure
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: bootstrap
          {{- include "quorate.jobContainer" . | nindent 10 }}
          args:
            - member
            - bootstrap
            {{- include "quorate.members" . | trim | nindent 12 }}
          env:
            {{- include "quorate.founding" . | nindent 12 }}
            {{- $memory := include "quorate.memoryLimit" . }}
            {{- if and .Release.IsInstall $memory }}
            # A variable, because an older image would refuse the flag.
            - {name: QUORATE_QUOTA_FOR_MEMORY, value: {{ quote $memory }}}
            {{- end }}
          volumeMounts:
            {{- include "quorate.mounts" . | default "[]" | nindent 12 }}
      volumes:
        {{- include "quorate.volumes" . | default "[]" | nindent 8 }}
{{- end }}
