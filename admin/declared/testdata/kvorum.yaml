# The desired state of the shop's cluster.
owns:
  topics: ['shop-*']
  users: [shop, 'shop-*']

x-common: &common
  partitions: 6
  replicas: 3

topics:
  shop-orders:
    <<: *common
    configs:
      cleanup.policy: [compact, delete]
      retention.ms: 604800000   # a week
      min.insync.replicas: 2
  shop-carts: *common
  shop-old:
    delete: true

users:
  shop:
    password: env:SHOP_PASSWORD
    mechanisms: [SCRAM-SHA-512]
    iterations: 8192
    quotas:
      producer_byte_rate: 10MB
  shop-report:
    password: file:report.password

acls:
  - allow: User:shop
    produce: ['topic:shop-*', transactional-id:shop]
  - allow: User:shop-report
    consume: ['topic:shop-*', group:report]
    hosts: [10.0.0.7, 10.0.0.8]
  - deny: User:guest
    operations: [all]
    resources: ['topic:shop-*']

quotas:
  - client: batch
    request_percentage: 50
  - user: <default>
    consumer_byte_rate: 50MiB
