{{- /* The job that unregisters removed brokers. It is not a post-upgrade hook, because `helm upgrade --wait` runs those only if all pods are ready. */}}
{{- $id := include "kvorum.jobID" . }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . (print "-finish-" $id)) | nindent 2 }}
    app.kubernetes.io/component: finish-scaling
spec:
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . "finish-scaling" dict dict) | nindent 6 }}
    spec:
      {{- include "kvorum.podCommon" (list . .Values.brokers) | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      containers:
        - name: finish-scaling
          args:
            - kubernetes
            - finish-scaling
            - --statefulset={{ include "kvorum.name" . }}-broker
            - --replicas={{ .Values.brokers.replicas }}
            - --first-id={{ include "kvorum.firstBroker" . }}
          {{- include "kvorum.clientContainer" . | nindent 10 }}
      volumes:
        {{- include "kvorum.clientVolume" (list . false) | nindent 8 }}
