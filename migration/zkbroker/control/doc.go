// Package control builds the control requests that a KRaft controller sends to brokers in ZooKeeper mode (KIP-866): UpdateMetadata, LeaderAndIsr and
// StopReplica. It builds them from an image or from the changes between two images. It does no I/O; package zkbroker sends the requests.
//
// The package follows MigrationPropagator and ControllerBrokerRequestBatch in Apache Kafka 3.9, but omits their redundant requests.
// docs/internals/design/0006 lists the differences. Brokers in KRaft mode read the metadata log and receive no control requests.
//
//kvorum:pure
package control
