{{/* The number that a quantity of Kubernetes stands for, or nothing if it is none. */}}
{{- define "quorate.amount" -}}
{{- $text := toJson . | trimAll `"` | trim }}
{{- $number := regexFind `^\+?[0-9.]+([eE][-+]?[0-9]+)?` $text }}
{{- $units := dict "" 1 "n" 1e-9 "u" 1e-6 "m" 1e-3 }}
{{- $decimal := 1 }}
{{- $binary := 1 }}
{{- range list "k" "M" "G" "T" "P" "E" }}
{{- $decimal = mul $decimal 1000 }}
{{- $binary = mul $binary 1024 }}
{{- $units = set (set $units . $decimal) (print (upper .) "i") $binary }}
{{- end }}
{{- with and $number (get $units (trimPrefix $number $text)) }}{{ mulf $number . }}{{ end }}
{{- end }}

{{/* In bytes, rounded up as Kubernetes does. */}}
{{- define "quorate.memoryLimit" -}}
{{- with include "quorate.amount" ((.Values.resources).limits).memory | float64 }}
{{- ceil . | printf "%.0f" }}
{{- end }}
{{- end }}

{{/* Kubernetes rejects a request above its limit, and Helm adds our requests to any limit. */}}
{{- define "quorate.resources" -}}
{{- $resources := .Values.resources }}
{{- range $name, $limit := ($resources).limits }}
{{- $most := include "quorate.amount" $limit }}
{{- $request := get (default dict $resources.requests) $name | include "quorate.amount" }}
{{- if and $most (gt (float64 $request) (float64 $most)) }}
{{- $resources = deepCopy $resources }}
{{- $_ := set $resources.requests $name $limit }}
{{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}
