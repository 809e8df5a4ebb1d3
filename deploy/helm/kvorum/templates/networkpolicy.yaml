{{- /* The values of an earlier release have no networkPolicy, and `helm upgrade --reuse-values` does not add the defaults. */}}
{{- $policy := .Values.networkPolicy | default dict }}
{{- if dig "enabled" true $policy }}
{{- $http := $policy.httpFrom | default list }}
{{- range $policy.httpNamespaces }}
{{- $http = append $http (dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .))) }}
{{- end }}
{{- if and (or .Values.serviceMonitor.enabled .Values.console.ingress.host) (not $http) }}
{{- fail "serviceMonitor.enabled and console.ingress.host need access to port 9404: list the namespace of Prometheus or the ingress controller, as in --set 'networkPolicy.httpNamespaces={monitoring}'" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "kvorum.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kvorum.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9092}, {port: 9095}] # clients
    - from: # the nodes and the chart's jobs
        - podSelector:
            matchLabels:
              {{- include "kvorum.selector" . | nindent 14 }}
    {{- with $http }}
    - ports: [{port: 9404}] # metrics, which include topic and group names, and the console
      from: {{ toJson . }}
    {{- end }}
{{- end }}
