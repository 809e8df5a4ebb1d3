// Package upstream runs the integration tests of third-party clients against a kvorum node instead of Kafka. It covers the tests of franz-go and
// kafka-go, and the transaction tests of confluent-kafka-go. Every test that passes against Apache Kafka 4 must pass against kvorum. The lists of
// those tests are recorded in testdata, along with the exceptions and their reasons.
//
// The package also runs Apache Kafka's own @ClusterTest classes against kvorum processes, through the Java adapter in the adapter directory.
//
// A case is one method on one cluster configuration, and each case gets a new cluster. When a test calls a broker object, the adapter reads the result from
// that node with a Kafka request or from its metrics. A call that the adapter does not implement throws an exception. The clusters differ from those of
// Apache Kafka's test kit in these ways:
//
//   - They use the latest released metadata.version instead of an unreleased one.
//   - If a test stops only the broker of a combined node, the node restarts with only the controller role.
//   - If a test disables the share state persister, __share_group_state has one partition and one replica.
//   - The consumer heartbeat interval of 5 seconds is set explicitly, because kvorum would otherwise shorten it.
//   - The tests of online group migration have an assignment interval of 15 seconds instead of 1 second.
//   - The wait for a topic deletion ends when the topic has left the metadata and its first partition's directory has been moved.
//
// As in the test kit, log.cleaner.dedupe.buffer.size is 2 MiB, because testDynamicBrokerConfigUpdateUsingKraft expects a second cleaner thread to be
// rejected.
//
// Keep these tests out of the sample that .ci/full uses, because they have races of their own:
//
//   - DescribeConsumerGroupTest/*WithShortInitializationTimeout expects a request with a timeout of 1 ms to fail, but the response can arrive in time.
//   - ClientQuotasRequestTest closes the Admin client immediately after a call, so the client can exit before it sends the request.
//   - ConsumerGroupCommandSaslAuthenticationTest/*Success* needs the consumer to join its group during a single poll of one second.
package upstream
