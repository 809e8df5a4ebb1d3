// Package balancer tests the balancer on the secured reference cluster under load: it must converge after brokers are added, lost or decommissioned,
// after a disk fills and after a topic becomes hot, without losing a record or leaving a throttle behind.
package balancer
