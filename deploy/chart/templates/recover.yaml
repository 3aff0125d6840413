{{- $survivor := include "quorate.survivor" . }}
{{- /* Also if the group still has that member: the others would be erased, and it not start. */}}
{{- $count := int (include "quorate.count" .) }}
{{- $asked := int (.Values.recover).survivor }}
{{- if gt $asked $count }}
{{- $cause := printf "recover.survivor is %d, but members is %d" $asked $count }}
{{- $remedy := "name one of those, or also set members=5 if the group still has five" }}
{{- fail (printf "%s, so that member would never start: %s" $cause $remedy) }}
{{- end }}
{{- if $survivor }}
{{- /* Anything else would stop the members while the job still looks whether they have a quorum. */}}
{{- if not (and (include "quorate.isAutomated" .) (include "quorate.isLive" .)) }}
{{- $remedy := "clear it, and use repair.survivor as \"Without Helm's hooks\" in docs/kubernetes-without-helm.md says" }}
{{- fail (print "recover.survivor needs `helm upgrade` and automation.enabled: " $remedy) }}
{{- end }}
{{- $args := list (print "--survivor=" $survivor) "--data-dir=/var/lib/quorate/data" }}
{{- $args = append $args (include "quorate.confirmation" (list .Values.recover.confirmed "recover.confirmed")) }}
{{- $args = concat $args (default list .Values.recover.args) }}
{{- $rules := list (list "pods" "get") (list "persistentvolumeclaims" "get delete") }}
{{- $job := dict "root" . "job" "recover" "phase" "post" "rules" $rules "args" $args }}
{{- include "quorate.job" (set $job "account" (include "quorate.bucketAccount" .)) }}
      containers:
        {{- /* The members must be able to read what it writes. */}}
        - {{ include "quorate.callingContainer" (set $job "image" .Values.image) | indent 10 | trim }}
          {{- include "quorate.survivorAccess" . | nindent 10 }}
      volumes:
        {{- include "quorate.survivorVolumes" (list . $survivor) | nindent 8 }}
{{- end }}
