# Three controllers, with node IDs 0, 1 and 2. They authenticate each other on the Raft port with a
# certificate from a secret that you must create first (docs/operate/containers.md).
apiVersion: v1
kind: ConfigMap
metadata:
  name: controller
data:
  KAFKA_PROCESS_ROLES: controller
  KAFKA_LISTENERS: "CONTROLLER://:9093"
  KAFKA_KVORUM_RAFT_LISTENER: ":9094"
  KAFKA_KVORUM_RAFT_VOTERS: 0@controller-0.controller:9094,1@controller-1.controller:9094,2@controller-2.controller:9094
  KAFKA_KVORUM_RAFT_TLS_CERTIFICATE_FILE: /certificates/raft.pem
  KAFKA_KVORUM_RAFT_TLS_KEY_FILE: /certificates/raft.key
  KAFKA_KVORUM_RAFT_TLS_CA_FILE: /certificates/ca.pem
---
apiVersion: v1
kind: Service
metadata:
  name: controller
spec:
  clusterIP: None
  publishNotReadyAddresses: true # on the first start, no controller is ready until all controllers can reach each other
  selector: {app: kvorum-controller}
  ports:
    - {name: controller, port: 9093}
    - {name: raft, port: 9094}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: controller
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kvorum-controller}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: controller
spec:
  serviceName: controller
  replicas: 3 # do not change: the voters are set when the quorum is formatted
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: kvorum-controller}
  template:
    metadata:
      labels: {app: kvorum-controller}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9404"}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        # No host gets a second pod while another host has none. Hosts with a taint that the pod does not tolerate,
        # such as control plane nodes, do not count. A drained host is tainted too, so minDomains keeps its pod
        # from moving to one of two remaining hosts. Remove minDomains for a test cluster with fewer than three hosts.
        - maxSkew: 1
          minDomains: 3
          topologyKey: kubernetes.io/hostname
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: kvorum-controller}}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: kvorum-controller}}
      containers:
        - name: kvorum
          image: kvorum
          args: [server]
          envFrom:
            - configMapRef: {name: kvorum}
            - configMapRef: {name: controller}
          env:
            - name: KAFKA_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
          ports:
            - {name: controller, containerPort: 9093}
            - {name: raft, containerPort: 9094}
            - {name: http, containerPort: 9404}
          # A rolling restart moves on to the next controller only after the quorum is healthy again.
          startupProbe:
            exec: {command: [kvorum, quorum, status, --as-node]}
            periodSeconds: 5
            timeoutSeconds: 30
            failureThreshold: 1000000000 # effectively unlimited, because restarting this pod cannot fix other nodes
          livenessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 200m, memory: 512Mi}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: certificates, mountPath: /certificates, readOnly: true}
      volumes:
        - name: certificates
          secret: {secretName: kvorum-raft, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
