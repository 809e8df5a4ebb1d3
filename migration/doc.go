// Package migration plans the migration of a cluster from ZooKeeper to KRaft (KIP-866). NewPlan takes the data read from ZooKeeper and from the
// brokers, and returns the steps of the migration and the findings that block it. The package does no I/O; package admin collects the input.
//
// The subpackages implement the migration itself. Package znode defines the znode formats, package convert turns znodes into metadata records, and
// package zk is the ZooKeeper client.
//
//kvorum:pure
package migration
