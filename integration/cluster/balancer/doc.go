// Package balancer tests the balancer on the secured reference cluster under load: it must converge after brokers are added, lost or decommissioned,
// after a disk fills and after a topic becomes hot, without losing a record or leaving a throttle behind.
//
// The tests judge the result by the Metadata and DescribeLogDirs responses. In the soak tier, each scenario runs with the default interval. It must converge
// to within 10% of even, copy at most 1.2 times the lower bound, and then have no moves for 10 minutes. That test and BenchmarkBalancer, which measures
// produce latency during each scenario, need Linux and root, because each broker gets its own tmpfs.
package balancer
