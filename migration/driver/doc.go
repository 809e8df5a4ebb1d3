// Package driver is the state machine of a migration from ZooKeeper (KIP-866). It does no I/O: it takes events and returns effects. The active
// controller's shell executes the effects one at a time and reports each result as an event.
//
// The durable state is in two places: ZkMigrationState in the metadata log, and /migration and /controller in ZooKeeper. The driver of a new leader
// starts from that state alone, so the previous leader may fail at any point. This relies on the order of the writes:
//
//  1. One claim writes this controller to /controller and /migration, before any metadata is read.
//  2. One metadata transaction writes the metadata copy and ends by setting the state to MIGRATION.
//  3. /migration gets an offset when the first image is written to ZooKeeper.
//
// The states follow KRaftMigrationDriver in Apache Kafka 3.9, with two omissions. There is no UNINITIALIZED, because a driver is created when
// it is first needed. There is no KRAFT_CONTROLLER_TO_BROKER_COMM, because zkbroker.Sender sends the requests in the background. Only the first
// Mirror action of a migration waits for the brokers.
//
//kvorum:pure
package driver
