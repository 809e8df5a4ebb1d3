// Package migrate plans, follows and verifies a migration to kvorum controllers. Use [Migration] if the cluster runs on ZooKeeper, and [KRaft] if it runs
// on Apache Kafka controllers. Both collect facts from the running cluster, which [kvorum/migration] evaluates.
package migrate
