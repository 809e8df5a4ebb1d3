{{- if not (kindIs "invalid" .Values.controllers.replace) }}
{{- $component := include "kvorum.controllerComponent" . }}
{{- $pod := printf "%s-%s-%d" (include "kvorum.name" .) $component (int .Values.controllers.replace) }}
# Adds a controller back to the quorum after its volume was lost. The job changes nothing on a controller that still has its data.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . (printf "-replace-%d" (int .Values.controllers.replace))) | nindent 2 }}
spec:
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . "replace-controller" (include "kvorum.templates" (list . $component) | fromYaml) dict) | nindent 6 }}
    spec:
      {{- include "kvorum.podCommon" (list . (get .Values (printf "%ss" $component))) | nindent 6 }}
      serviceAccountName: {{ include "kvorum.name" . }}
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      affinity:
        podAffinity: # the volume can be attached to only one host at a time
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
      initContainers:
        {{- include "kvorum.configure" (list . $pod $component) | nindent 8 }}
      containers:
        - name: replace-controller
          args: [storage, replace-controller]
          {{- include "kvorum.nodeContainer" (list . $component) | nindent 10 }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $pod }}}}
        {{- include "kvorum.nodeVolumes" (list . $component) | nindent 8 }}
{{- end }}
