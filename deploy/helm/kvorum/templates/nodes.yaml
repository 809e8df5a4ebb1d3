{{- $v := .Values }}
{{- $name := include "kvorum.name" . }}
{{- $config := "/mnt/shared/config/server.properties" }}
{{- range $component := uniq (list (include "kvorum.controllerComponent" .) "broker") }}
{{- $broker := eq $component "broker" }}
{{- $pool := ternary $v.brokers $v.controllers $broker }}
{{- $arg := list $ $component }}
{{- $selector := merge (dict "app.kubernetes.io/component" $component) (include "kvorum.selector" $ | fromYaml) }}
{{- $layout := dict "kvorum/layout" (include "kvorum.layout" $) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "kvorum.metadata" (list $ (print "-" $component)) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # moving a broken pod may be its repair, and its preStop hook still waits if the cluster needs it
  selector:
    matchLabels: {{ toJson $selector }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "kvorum.metadata" (list $ (print "-" $component)) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $pool.replicas }}
  {{- if and $broker (eq $v.mode "separate") }}
  ordinals: {start: {{ include "kvorum.firstBroker" $ }}}
  {{- end }}
  podManagementPolicy: Parallel
  # A selector is immutable, so the API server rejects a change of the layout, whichever tool applies it.
  selector:
    matchLabels: {{ merge (dict) $selector $layout | toJson }}
  template:
    metadata:
      {{- $annotations := merge (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9404") (include "kvorum.templates" $arg | fromYaml) }}
      {{- include "kvorum.podMetadata" (list $ $component $annotations $layout) | nindent 6 }}
    spec:
      {{- include "kvorum.podCommon" (list $ $pool) | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: {{ int $.Values.safeStop.maxWaitSeconds }}
      {{- with $pool.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        # Tainted hosts do not count. A drained host is tainted too, so minDomains keeps its pod from joining another pod on a remaining host.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          nodeTaintsPolicy: Honor
          labelSelector: {matchLabels: {{ toJson $selector }}}
          {{- if eq $v.hostSpread "required" }}
          whenUnsatisfiable: DoNotSchedule
          minDomains: {{ max (ternary $v.replicationFactor 1 $broker) (ternary $v.controllers.replicas 1 (eq $component (include "kvorum.controllerComponent" $))) }}
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
        {{- /* The API server rejects a second constraint with the same key and policy. */}}
        {{- if ne $v.rack.nodeLabel "kubernetes.io/hostname" }}
        - maxSkew: 1
          topologyKey: {{ quote $v.rack.nodeLabel }}
          nodeTaintsPolicy: Honor
          labelSelector: {matchLabels: {{ toJson $selector }}}
          whenUnsatisfiable: ScheduleAnyway
        {{- end }}
      initContainers:
        {{- include "kvorum.configure" (list $ "$(POD_NAME)" $component) | nindent 8 }}
        {{- if eq $component (include "kvorum.controllerComponent" $) }}
        # Once the quorum has formed, a controller on an empty volume may only rejoin it.
        - name: await-quorum
          args: [kubernetes, await-quorum, --as-node={{ $config }}, --identity={{ $name }}-identity]
          {{- include "kvorum.nodeContainer" $arg | nindent 10 }}
        {{- end }}
        - name: format
          args:
            - storage
            - format
            - --config={{ $config }}
            - --cluster-id=$(CLUSTER_ID)
            - --ignore-formatted
            {{- if $v.security.enabled }}
            - --add-scram=SCRAM-SHA-256=[name=admin,password=file:/etc/kvorum/password]
            - --add-scram=SCRAM-SHA-512=[name=admin,password=file:/etc/kvorum/password]
            {{- end }}
          {{- include "kvorum.nodeContainer" $arg | nindent 10 }}
      containers:
        - name: kvorum
          args: [server, --config={{ $config }}]
          {{- include "kvorum.nodeContainer" $arg | nindent 10 }}
          ports:
            - {name: http, containerPort: 9404}
            {{- if $broker }}
            - {name: internal, containerPort: 9091}
            - {name: kafka, containerPort: 9092}
            {{- if $v.external.type }}
            - {name: external, containerPort: 9095}
            {{- end }}
            {{- end }}
            {{- if eq $component (include "kvorum.controllerComponent" $) }}
            - {name: controller, containerPort: 9093}
            - {name: raft, containerPort: 9094}
            {{- end }}
          # The hook delays every voluntary stop until it is safe. The node then moves its leadership in a controlled shutdown.
          lifecycle:
            preStop:
              exec: {command: [kvorum, kubernetes, await-safe-stop, --as-node={{ $config }}, --stop-list={{ $name }}-stops]}
          {{- if $broker }}
          startupProbe:
            exec: {command: [kvorum, kubernetes, finish-start, --as-node={{ $config }}, --identity={{ $name }}-identity]}
            initialDelaySeconds: 30 # DNS servers and clients commonly cache the old address of the pod, or its absence, for this long
            periodSeconds: 5
            timeoutSeconds: 60
            failureThreshold: 1000000000 # effectively unlimited, because a restart would not make the broker catch up sooner
          {{- end }}
          livenessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          readinessProbe:
            httpGet: {path: /available, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
      volumes:
        {{- include "kvorum.nodeVolumes" $arg | nindent 8 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $pool.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $pool.storage.size }}}
{{- end }}
