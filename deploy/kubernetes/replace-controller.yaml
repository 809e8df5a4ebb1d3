# Takes controller NUMBER back in, whose claim is lost and new (docs/operate/containers.md). It does
# nothing to one that has its data.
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
        podAffinity: # a claim is on one machine at a time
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
