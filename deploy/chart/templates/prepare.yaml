{{- /*
Before Helm changes anything. It gets no `extraEnv` or `extraVolumes`: what they name may belong to
the same release, and not exist yet.
*/ -}}
{{- if include "quorate.isAutomated" . }}
{{- $events := "pre-upgrade,pre-rollback" }}
{{- $args := list }}
{{- $rules := list (list "statefulsets" "get delete") (list "pods" "get") (list "pods/log" "get") }}
{{- $rules = append $rules (list "persistentvolumeclaims" "get patch delete") }}
{{- if include "quorate.issues" . }}
{{- $issuing := include "quorate.issuing" . | fromJson }}
{{- $events = print "pre-install," $events }}
{{- $args = $issuing.args }}
{{- $rules = concat $rules $issuing.rules }}
{{- end }}
{{- /* Only Helm would create the StatefulSet again that a new size costs. */}}
{{- if include "quorate.isLive" . }}
{{- $args = append $args (print "--storage=" .Values.storage.size) }}
{{- end }}
{{- with include "quorate.survivor" . }}
{{- $args = append $args (print "--survivor=" .) }}
{{- end }}
{{- $job := dict "root" . "job" "prepare" "events" $events "weight" 1 "rules" $rules "args" $args }}
{{- include "quorate.rights" $job }}
{{- include "quorate.hook" $job }}
  # One whose image cannot be pulled must not begin long after Helm has given up.
  activeDeadlineSeconds: 900
  {{- include "quorate.callingPod" $job | nindent 2 }}
      containers:
        - {{ include "quorate.callingContainer" $job | indent 10 | trim }}
          env:
            {{- include "quorate.ownEnv" . | default "[]" | nindent 12 }}
          volumeMounts:
            - {name: scratch, mountPath: /tmp}
            {{- include "quorate.ownMounts" . | nindent 12 }}
      volumes:
        {{- include "quorate.scratch" . | nindent 8 }}
        {{- range include "quorate.ownVolumes" . | fromYamlArray }}
        - {{ merge (dict "secret" (dict "optional" true)) . | toJson }}
        {{- end }}
{{- end }}
