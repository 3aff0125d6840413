{{- /*
No hook: one that runs after the pods are ready would wait forever. And no consent for a new Milvus:
after the loss of all volumes it would let Milvus start empty, and delete its files.
*/ -}}
{{- if and .Values.bootstrap .Release.IsInstall (not .Values.repair.restore) -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-bootstrap
spec:
  backoffLimit: 20
  template:
    spec:
      restartPolicy: OnFailure
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
        - name: bootstrap
          {{- include "quorate.container" . | nindent 10 }}
          args:
            - member
            - bootstrap
            {{- include "quorate.members" . | trim | nindent 12 }}
          env:
            {{- include "quorate.domain" . | nindent 12 }}
            {{- include "quorate.tlsEnv" . | nindent 12 }}
          volumeMounts:
            {{- include "quorate.tlsMount" . | default "[]" | nindent 12 }}
      volumes:
        {{- include "quorate.tlsVolume" . | default "[]" | nindent 8 }}
{{- end }}
