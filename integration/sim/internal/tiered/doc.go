// Package tiered is the simulator's model of one tiered partition. Three brokers replicate the partition with the production logs, run the tasks of
// broker/remote/tasks, and act on the decisions of broker/replica/core in the same order of steps as package broker/replica. The controller,
// __remote_log_metadata and the bucket are models, which makes a seed much cheaper than a seed of package cluster.
package tiered
