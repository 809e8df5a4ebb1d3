{{- if not (kindIs "invalid" .Values.controllers.replace) }}
{{- $component := include "kvorum.controllerComponent" . }}
{{- $pod := printf "%s-%s-%d" (include "kvorum.name" .) $component (int .Values.controllers.replace) }}
# A controller rejoins by itself after its volume was lost. This job only waits until that controller serves and every voter follows the leader.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . (printf "-replace-%d" (int .Values.controllers.replace))) | nindent 2 }}
spec:
  backoffLimit: 1000000 # effectively unlimited, because each failure only means that the controller has not rejoined yet
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . "replace-controller" (include "kvorum.templates" (list . $component) | fromYaml) dict) | nindent 6 }}
    spec:
      {{- include "kvorum.podCommon" (list . (get .Values (printf "%ss" $component))) | nindent 6 }}
      serviceAccountName: {{ include "kvorum.name" . }}
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      initContainers:
        {{- include "kvorum.configure" (list . $pod $component) | nindent 8 }}
      containers:
        - name: replace-controller
          args: [quorum, status, --as-node]
          {{- include "kvorum.nodeContainer" (list . $component) | nindent 10 }}
      volumes:
        - {name: data, emptyDir: {}}
        {{- include "kvorum.nodeVolumes" (list . $component) | nindent 8 }}
{{- end }}
