// Package zkmode defines which metadata an Apache Kafka 3.9 broker in ZooKeeper mode can read.
//
// During a migration from ZooKeeper, the controller rejects the changes that fail these checks, because a rollback would lose them or leave brokers
// unable to start. Package migration/convert applies the same rules when it writes znodes, because the log can also hold metadata from an earlier
// release or, in a restore, from after the migration. Errors state only the reason, and never contain a config value.
//
//kvorum:pure
package zkmode
