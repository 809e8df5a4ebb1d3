// Package randomized injects faults into clusters under load, and checks from the clients' side that nothing acknowledged was lost
// (integration/kit/history).
//
// traffic_test.go generates the load for controllers with Apache Kafka brokers, and node_test.go for kvorum brokers. kill_test.go and faults_test.go
// inject the faults, the latter into nodes with their own network namespaces (integration/kit/network). testbed_test.go validates and reports
// the results. groups_test.go tests groups that use the new protocols, and shares_test.go tests share groups. pipelining_test.go tests producers with
// several requests in flight. tiered_test.go adds the faults of an S3 service.
package randomized
