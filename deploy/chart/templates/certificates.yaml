{{- $name := include "quorate.fullname" . -}}
{{- if include "quorate.issues" . }}
{{- $job := merge (dict "root" . "job" "renew") (include "quorate.issuing" . | fromJson) }}
{{- include "quorate.rights" $job }}
---
apiVersion: batch/v1
kind: CronJob
{{- $cronJob := include "quorate.fitted" (list . "-renew" 52) }}
{{ include "quorate.metadata" (dict "root" . "name" $cronJob) }}
spec:
  schedule: {{ .Values.tls.renewSchedule | default "17 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 900
      {{- include "quorate.callingPod" $job | nindent 6 }}
          containers:
            - {{ include "quorate.callingContainer" $job | indent 14 | trim }}
              volumeMounts:
                - {name: scratch, mountPath: /tmp}
          volumes:
            {{- include "quorate.scratch" . | nindent 12 }}
{{- else if and .Values.tls.enabled (.Values.tls.certManager).enabled .Values.tls.certManager.issuerRef }}
{{- $names := list }}
{{- $addresses := list }}
{{- range include "quorate.hosts" . | splitList "," }}
{{- if regexMatch `^[0-9.]+$|:` . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "quorate.metadata" (dict "root" .) }}
spec:
  secretName: {{ include "quorate.secret" . }}
  # The name by which members know each other.
  commonName: quorate-member
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256}
  duration: {{ include "quorate.validFor" . | quote }}
  issuerRef: {{ toJson .Values.tls.certManager.issuerRef }}
  {{- include "quorate.given" (dict "dnsNames" $names "ipAddresses" $addresses) | indent 2 }}
{{- end }}
