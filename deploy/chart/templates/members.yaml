{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: 3
  ordinals: {start: 1}
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{ include "quorate.labels" . }}
  template:
    metadata:
      labels: {{ include "quorate.labels" . }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- with .Values.spreadBy }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ quote . }}
              labelSelector:
                matchLabels: {{ include "quorate.labels" $ }}
      {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.container" . | nindent 10 }}
          args:
            - serve
            - --data-dir=/var/lib/quorate/data
            - --client-listen=0.0.0.0:7420
            - --peer-listen=0.0.0.0:7421
            - --http-listen=0.0.0.0:7422
            - --etcd-listen=0.0.0.0:2379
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
            - --milvus-require-consent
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
          {{- if include "quorate.bucket" . }}
          {{- include "quorate.bucketEnv" . | nindent 10 }}
          {{- end }}
          env:
            - name: QUORATE_MEMBER
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: HOST
              value: {{ .Release.Name }}-$(QUORATE_MEMBER).{{ .Release.Name }}.$(NAMESPACE).svc
            - {name: QUORATE_COORDINATORS, value: "$(HOST):7420"}
            {{- include "quorate.tlsEnv" . | nindent 12 }}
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
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            {{- include "quorate.tlsMount" . | nindent 12 }}
      volumes:
        {{- include "quorate.tlsVolume" . | default "[]" | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "quorate.claim" .Values.storage | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "quorate.labels" . }}
