# For a single-broker cluster.
topics:
  orders: {partitions: 3, replicas: 1, configs: {cleanup.policy: compact, retention.ms: 5000, min.cleanable.dirty.ratio: 0.3}}
  "010":
users:
  billing:
    mechanisms: SCRAM-SHA-256
    acls:
    - consume: [topic:orders, 'group:billing*']
    - {operations: [create, describe], resources: cluster, hosts: 10.0.0.0/8}
acls:
- {deny: User:*, operations: all, resources: transactional-id:tx}
quotas:
- {user: billing, client: <default>, producer_byte_rate: 10MB}
