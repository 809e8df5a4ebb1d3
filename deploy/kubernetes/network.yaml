# Opens only the client port to other pods, if the cluster's network plugin enforces network policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kvorum
spec:
  podSelector:
    matchExpressions: &nodes
      - {key: app, operator: In, values: [kvorum-controller, kvorum-broker]}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9092}]
    - from:
        - podSelector: {matchExpressions: *nodes}
    - ports: [{port: 9404}] # The metrics include topic and group names. Set the namespace of your Prometheus.
      from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
