{{- if (.Values.monitoring).enabled -}}
{{- $name := include "quorate.fullname" . -}}
{{- $job := printf "%s/%s" .Release.Namespace $name -}}
{{- $metadata := include "quorate.metadata" (dict "root" .) | fromYaml -}}
{{- $metadata = merge $metadata (dict "metadata" (dict "labels" (default dict .Values.monitoring.labels))) -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ toYaml $metadata }}
spec:
  selector:
    matchLabels: {{ include "quorate.matchLabels" . }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        - {targetLabel: job, replacement: {{ quote $job }}}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        # Prometheus calls the pods by their addresses, and all have the same certificate.
        serverName: {{ $name }}-1.{{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret:
            name: {{ include "quorate.secret" . }}
            key: {{ include "quorate.caKey" . }}
      {{- end }}
      {{- if or .Values.tls.enabled (.Values.login).adminSecret }}
      authorization:
        credentials: {name: {{ $name }}-metrics-token, key: metrics.token}
      {{- end }}
---
{{- /* Each metric gets this release's job, so that the rules of two releases do not fire for each other. */}}
{{- $rules := .Files.Get "files/alerts.yaml" | replace `job="quorate"` (printf "job=%q" $job) }}
{{- $rules = regexReplaceAll `\b(quorate_[a-z_]+)([^a-z_{])` $rules "${1}{}${2}" }}
{{- $rules = regexReplaceAll `\b(quorate_[a-z_]+)\{` $rules (printf "${1}{job=%q," $job) | replace ",}" "}" }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ toYaml $metadata }}
spec:
  {{- fromYaml $rules | toYaml | nindent 2 }}
{{- end }}
