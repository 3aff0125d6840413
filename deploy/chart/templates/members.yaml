{{- $name := include "quorate.fullname" . -}}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
{{- include "quorate.refuseRenaming" . -}}
{{- include "quorate.refuseLongName" . -}}
{{- include "quorate.refuseCaSecret" . -}}
{{- include "quorate.refuseUnmounted" . -}}
{{- include "quorate.refuseTakenVolumes" . -}}
{{- $count := include "quorate.count" . -}}
{{- $notes := dict -}}
{{- if include "quorate.isAutomated" . -}}
{{- /* Argo CD compares no hooks, so it would not sync after a change that only they show. */ -}}
{{- $asked := pick .Values "automation" "bootstrap" "bootstrapOnUpgrade" "restore" | toJson | sha256sum | trunc 16 -}}
{{- $notes = dict "quorate/members" $count "quorate/jobs" $asked -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "quorate.metadata" (dict "root" . "annotations" $notes) }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ if include "quorate.survivor" . }}0{{ else }}{{ $count }}{{ end }}
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{ include "quorate.matchLabels" . }}
  template:
    {{- include "quorate.podMetadata" (dict "root" .) | nindent 4 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- include "quorate.placement" . | indent 6 }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
          args:
            - serve
            - --data-dir=/var/lib/quorate/data
            - --client-listen=[::]:7420
            - --peer-listen=[::]:7421
            - --http-listen=[::]:7422
            - --etcd-listen=[::]:2379
            - --advertise-client=$(HOST):7420
            - --advertise-peer=$(HOST):7421
            - --advertise-etcd=$(HOST):2379
            {{- if .Values.tls.enabled }}
            - --tls-ca=/tls/ca.pem
            - --tls-cert=/tls/member.pem
            - --tls-key=/tls/member.key
            {{- else }}
            - --insecure
            {{- end }}
            - --log-format=json
            {{- if and .Values.revokeDeadNodes .Values.revokeDeadProcesses }}
            - --milvus-revoke-dead-processes
            {{- else if .Values.revokeDeadNodes }}
            - --milvus-revoke-dead-nodes
            {{- end }}
            {{- with include "quorate.bucket" . }}
            - {{ print "--backup-to=" . | quote }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "quorate.bucketEnv" . | nindent 10 }}
          env:
            - name: QUORATE_MEMBER
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            {{- include "quorate.domain" . | nindent 12 }}
            - name: HOST
              value: {{ $name }}-$(QUORATE_MEMBER).$(DOMAIN)
            {{- if dig "autoRejoin" true .Values.AsMap }}
            # A variable, because extraArgs may have the flag, which cannot be given twice.
            - {name: QUORATE_AUTO_REJOIN, value: "true"}
            {{- end }}
            {{- include "quorate.releaseEnv" . | indent 12 }}
            - name: QUORATE_COORDINATORS
              value: localhost:7420,$(HOST):7420,{{ include "quorate.firstMembers" . }}
            {{- include "quorate.env" . | nindent 12 }}
          ports:
            - {name: client, containerPort: 7420}
            - {name: peer, containerPort: 7421}
            - {name: http, containerPort: 7422}
            - {name: etcd, containerPort: 2379}
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 1
            failureThreshold: 600
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ include "quorate.resources" . }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            {{- include "quorate.mounts" . | nindent 12 }}
      volumes:
        {{- include "quorate.volumes" . | default "[]" | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "quorate.claim" .Values.storage | nindent 8 }}
{{- if dig "enabled" true (default dict .Values.podDisruptionBudget) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "quorate.metadata" (dict "root" .) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "quorate.matchLabels" . }}
{{- end }}
