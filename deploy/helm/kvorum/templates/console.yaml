{{- if .Values.console.enabled }}
# The service selects one broker, because a login session exists only in the process that created it.
apiVersion: v1
kind: Service
metadata:
  {{- include "kvorum.metadata" (list . "-console") | nindent 2 }}
spec:
  publishNotReadyAddresses: true # the console is most useful while the cluster is unhealthy
  selector:
    {{- include "kvorum.selector" . | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "kvorum.brokerPods" . | splitList " " | first }}
  ports:
    - {name: http, port: 9404, targetPort: http}
{{- with .Values.console.ingress }}
{{- if .host }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "kvorum.metadata" (list $ "-console") | nindent 2 }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote .host }}]
      {{- with .tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: /console # the prefix keeps /metrics, which has no login, private
            pathType: Prefix
            backend:
              service: {name: {{ include "kvorum.name" $ }}-console, port: {name: http}}
{{- end }}
{{- end }}
{{- end }}
