{{- $e := .Values.external }}
{{- if $e.type }}
{{- $name := include "kvorum.name" . }}
{{- $passthrough := eq $e.type "TLSPassthrough" }}
{{- $port := ternary (include "kvorum.externalPort" .) 9095 (eq $e.type "LoadBalancer") }}
{{- /* The first target is the bootstrap address, which reaches any broker. */}}
{{- $targets := prepend (include "kvorum.brokerPods" . | splitList " ") $name }}
{{- range $i, $target := $targets }}
{{- $suffix := printf "%s-external" (trimPrefix $name $target) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "kvorum.metadata" (list $ $suffix) | nindent 2 }}
    app.kubernetes.io/component: external
  {{- $annotations := deepCopy $e.annotations }}
  {{- if and $e.domain (not $passthrough) }}
  {{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $target $e.domain) }}
  {{- end }}
  annotations: {{ toJson $annotations }}
spec:
  type: {{ ternary "ClusterIP" $e.type $passthrough }}
  {{- if $i }}
  publishNotReadyAddresses: true # a broker can lead partitions before its pod is ready, and while the pod waits to stop
  {{- end }}
  {{- if and (eq $e.type "NodePort") (not $e.domain) }}
  externalTrafficPolicy: Local # a broker's certificate is valid only for the address of its own node
  {{- end }}
  {{- if eq $e.type "LoadBalancer" }}
  {{- with $e.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $e.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector:
    {{- include "kvorum.selector" $ | nindent 4 }}
    app.kubernetes.io/component: broker
    {{- if $i }}
    statefulset.kubernetes.io/pod-name: {{ $target }}
    {{- end }}
  ports:
    - name: external
      port: {{ $port }}
      targetPort: external
      {{- if and (eq $e.type "NodePort") $e.firstNodePort }}
      nodePort: {{ add $e.firstNodePort $i }}
      {{- end }}
{{- if and $passthrough $e.passthrough.parentRefs }}
---
apiVersion: {{ $e.passthrough.tlsRouteAPIVersion }}
kind: TLSRoute
metadata:
  {{- include "kvorum.metadata" (list $ $suffix) | nindent 2 }}
spec:
  parentRefs: {{ toJson $e.passthrough.parentRefs }}
  hostnames: [{{ $target }}.{{ $e.domain }}]
  rules:
    - backendRefs: [{name: {{ $target }}-external, port: {{ $port }}}]
{{- else if $passthrough }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "kvorum.metadata" (list $ $suffix) | nindent 2 }}
  annotations: {{ toJson $e.passthrough.ingressAnnotations }}
spec:
  {{- with $e.passthrough.ingressClassName }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ $target }}.{{ $e.domain }}]
  rules:
    - host: {{ $target }}.{{ $e.domain }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $target }}-external, port: {number: {{ $port }}}}
{{- end }}
{{- end }}
{{- end }}
