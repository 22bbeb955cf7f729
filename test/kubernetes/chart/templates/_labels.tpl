{{- define "labels" -}}
{app: {{ .Release.Name }}, edition: "{{ .Values.edition }}"}
{{- end }}
