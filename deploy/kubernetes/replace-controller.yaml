# Adds controller NUMBER back to the quorum after its PersistentVolumeClaim was lost and recreated
# (docs/operate/containers.md). The job has no effect on a controller that still has its data.
apiVersion: batch/v1
kind: Job
metadata:
  name: replace-controller-NUMBER
spec:
  ttlSecondsAfterFinished: 600
  template:
    spec:
      restartPolicy: OnFailure
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAffinity: # the volume can be attached to only one host at a time
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {statefulset.kubernetes.io/pod-name: controller-NUMBER}
      containers:
        - name: kvorum
          image: kvorum
          args: [storage, replace-controller]
          envFrom:
            - configMapRef: {name: kvorum}
            - configMapRef: {name: controller}
          env:
            - {name: KAFKA_NODE_ID, value: "NUMBER"}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: certificates, mountPath: /certificates, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-controller-NUMBER}
        - name: certificates
          secret: {secretName: kvorum-raft, defaultMode: 0440}
