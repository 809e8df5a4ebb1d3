// Package randomized has the fault tests that need something that the torture test (integration/torture) lacks: Apache Kafka brokers, clients in other
// languages, a single node, torn sectors, multipart uploads, or a cluster without other faults, in which no request may fail.
//
// The tests check from the clients' side that nothing acknowledged was lost (integration/kit/history). node_test.go generates the load, and
// testbed_test.go runs nodes in their own network namespaces and validates the results.
//
// TestReferencePowerLossOfAll cuts the power of the whole reference cluster once per round, under records, offset commits and transactions with
// default configs. The disks stall briefly and often, so that fsyncs are pending. Some rounds first make a follower truncate its log or recreate the topic,
// and some cut the power again during recovery.
package randomized
