// Package migrate plans, follows and verifies a migration to kvorum controllers, from ZooKeeper (Migration) or from Apache Kafka controllers (KRaft). It
// collects facts from the running cluster, and package migration evaluates them.
//
// Package admin exports the same operations under names that are stable across releases.
package migrate
