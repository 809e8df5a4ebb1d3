apiVersion: v1
kind: Service
metadata:
  {{- include "kvorum.metadata" (list . "") | nindent 2 }}
spec:
  selector:
    {{- include "kvorum.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "kvorum.metadata" (list . "-nodes") | nindent 2 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # no node is ready until the nodes can reach each other
  selector:
    {{- include "kvorum.selector" . | nindent 4 }}
  ports:
    - {name: internal, port: 9091, targetPort: internal}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: controller, port: 9093, targetPort: controller}
    - {name: raft, port: 9094, targetPort: raft}
    - {name: http, port: 9404, targetPort: http}
