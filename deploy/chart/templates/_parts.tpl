{{/*
With the default values the templates give the manifests in ../../kubernetes, whose comments explain
them. tests/deploy/test_chart.py fails when the two differ.
*/}}

{{- define "quorate.labels" -}}
{app.kubernetes.io/name: {{ quote .Release.Name }}}
{{- end }}

{{- define "quorate.secret" -}}
{{ .Values.tls.secret | default (print .Release.Name "-tls") | quote }}
{{- end }}

{{- define "quorate.pod" -}}
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  fsGroup: 7420
  seccompProfile: {type: RuntimeDefault}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.container" -}}
image: {{ quote .Values.image }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ quote .size }}}
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "quorate.domain" -}}
- name: NAMESPACE
  valueFrom:
    fieldRef: {fieldPath: metadata.namespace}
- name: DOMAIN
  value: {{ .Release.Name }}.$(NAMESPACE).svc
{{- end }}

{{- define "quorate.members" -}}
{{- range list 1 2 3 }}
{{- $host := printf "%s-%d.$(DOMAIN)" $.Release.Name . }}
- {{ . }}={{ $host }}:7421,{{ $host }}:7420
{{- end }}
{{- end }}

{{/* `helm upgrade --reuse-values` of an older release has no continuousBackup. */}}
{{- define "quorate.bucket" -}}
{{ (.Values.continuousBackup).to | default "" }}
{{- end }}

{{- define "quorate.bucketEnv" -}}
envFrom:
  - secretRef:
      name: {{ .Values.continuousBackup.secret | default (print .Release.Name "-bucket") | quote }}
{{- end }}

{{- define "quorate.tlsEnv" -}}
{{- if .Values.tls.enabled -}}
- {name: QUORATE_CA_FILE, value: /tls/ca.pem}
- {name: QUORATE_CERT_FILE, value: /tls/member.pem}
- {name: QUORATE_KEY_FILE, value: /tls/member.key}
{{- end }}
{{- end }}

{{- define "quorate.tlsMount" -}}
{{- if .Values.tls.enabled -}}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- end }}

{{- define "quorate.tlsVolume" -}}
{{- if .Values.tls.enabled -}}
- name: tls
  secret: {secretName: {{ include "quorate.secret" . }}, defaultMode: 0440}
{{- end }}
{{- end }}
