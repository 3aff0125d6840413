{{- if (.Values.serviceAccount).create -}}
apiVersion: v1
kind: ServiceAccount
{{ include "quorate.metadata" (set (pick .Values.serviceAccount "name" "annotations") "root" .) }}
automountServiceAccountToken: false
{{- end }}
