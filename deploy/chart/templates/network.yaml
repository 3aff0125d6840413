apiVersion: v1
kind: Service
{{ include "quorate.metadata" (dict "root" . "annotations" (.Values.service).annotations) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "quorate.matchLabels" . }}
  ports:
    - {name: client, port: 7420}
    - {name: peer, port: 7421}
    - {name: http, port: 7422}
    - {name: etcd, port: 2379}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "quorate.metadata" (dict "root" .) }}
spec:
  podSelector:
    matchLabels: {{ include "quorate.matchLabels" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
    - ports:
        - port: http
    {{- range .Values.networkPolicy.namespaces }}
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote . }}}
      ports:
        - port: etcd
    {{- end }}
    {{- include "quorate.items" .Values.networkPolicy.extraIngress | indent 4 }}
{{- end }}
