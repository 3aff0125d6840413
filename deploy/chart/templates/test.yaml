{{- /* For `helm test`. In the output of `helm template` it would be a pod that runs too early. */ -}}
{{- if include "quorate.isLive" . -}}
{{- $metadata := include "quorate.metadata" (dict "root" . "suffix" "-health" "annotations" (dict "helm.sh/hook" "test")) | fromYaml }}
{{- $asPod := include "quorate.podMetadata" (dict "root" . "job" "health") | fromYaml }}
{{- $_ := unset $metadata.metadata "labels" -}}
apiVersion: v1
kind: Pod
{{ merge $metadata $asPod | toYaml }}
spec:
  restartPolicy: Never
  {{- include "quorate.pod" . | nindent 2 }}
  containers:
    - name: health
      {{- include "quorate.jobContainer" . | nindent 6 }}
      args: [health]
      env:
        {{- include "quorate.coordinators" . | nindent 8 }}
        {{- include "quorate.env" . | nindent 8 }}
      volumeMounts:
        {{- include "quorate.mounts" . | default "[]" | nindent 8 }}
  volumes:
    {{- include "quorate.volumes" . | default "[]" | nindent 4 }}
{{- end }}
