{{- /*
Before anything is changed. It gets no `extraEnv` or `extraVolumes`: what they name may belong to
the same release, and not exist yet.
*/ -}}
{{- if include "quorate.isAutomated" . }}
{{- $args := list (print "--storage=" .Values.storage.size) }}
{{- $rules := list (list "statefulsets" "get delete") (list "pods" "get") (list "pods/log" "get") }}
{{- $rules = append $rules (list "persistentvolumeclaims" "get patch delete") }}
{{- if include "quorate.issues" . }}
{{- $issuing := include "quorate.issuing" . | fromJson }}
{{- $args = concat $args $issuing.args }}
{{- $rules = concat $rules $issuing.rules }}
{{- end }}
{{- with include "quorate.survivor" . }}
{{- $args = append $args (print "--survivor=" .) }}
{{- end }}
{{- $hasOtherImage := ne .Values.image ((.Values.automation).image | default .Values.image) }}
{{- if $hasOtherImage }}{{ $args = append $args "--image-version=/tmp/version" }}{{ end }}
{{- /* One whose image cannot be pulled must not begin long after Helm has given up. */}}
{{- $job := dict "root" . "job" "prepare" "phase" "pre" "deadline" 900 "rules" $rules "args" $args }}
{{- include "quorate.job" $job }}
      {{- if $hasOtherImage }}
      initContainers:
        - name: version
          {{- include "quorate.jobContainer" . | nindent 10 }}
          command: [/bin/sh, -c, quorate version -o json > /tmp/version]
          volumeMounts:
            - {name: scratch, mountPath: /tmp}
      {{- end }}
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
