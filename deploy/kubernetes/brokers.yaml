# Brokers, with node IDs starting at 100. Clients connect to kafka:9092.
apiVersion: v1
kind: Service
metadata:
  name: kafka
spec:
  publishNotReadyAddresses: true # a broker that is waiting for another broker or has a full disk still serves requests
  selector: {app: kvorum-broker}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: broker
spec:
  clusterIP: None
  publishNotReadyAddresses: true # brokers replicate from each other before they are ready
  selector: {app: kvorum-broker}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kvorum-broker}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: broker
spec:
  serviceName: broker
  replicas: 3
  ordinals: {start: 100}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: kvorum-broker}
  template:
    metadata:
      labels: {app: kvorum-broker}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9404"}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 600 # covers the preStop hook and a controlled shutdown of up to 5 minutes
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch # avoids changing the ownership of every file on each start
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
          labelSelector: {matchLabels: {app: kvorum-broker}}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: kvorum-broker}}
      containers:
        - name: kvorum
          image: kvorum
          args: [server]
          envFrom:
            - configMapRef: {name: kvorum}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: KAFKA_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: KAFKA_BROKER_RACK # spreads replicas across zones; requires Kubernetes 1.35 or later
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - {name: GOMEMLIMIT, value: 1500MiB} # three quarters of the memory limit below
            - {name: KAFKA_PROCESS_ROLES, value: broker}
            - {name: KAFKA_LISTENERS, value: "PLAINTEXT://:9092"}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://$(POD_NAME).broker.$(POD_NAMESPACE).svc:9092"}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 9404}
          # With --as-node, a command uses this broker's inter-broker listener and its TLS and SASL settings.
          lifecycle:
            preStop:
              exec: {command: [kvorum, cluster, maintenance, start, --as-node]}
          # A rolling restart moves on to the next broker only after the cluster is healthy and this
          # broker leads its share of the partitions again.
          startupProbe:
            exec: {command: [kvorum, cluster, maintenance, stop, --when-healthy, --as-node]}
            periodSeconds: 5
            timeoutSeconds: 60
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
          # The page cache counts as pod memory. Without a limit, it grows until the kubelet evicts the pod.
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
