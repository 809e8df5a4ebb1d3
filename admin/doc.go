// Package admin is the administrative client for kvorum and Apache Kafka clusters. The command line and the web console are built on it.
//
// Call Connect to get a Cluster, whose methods manage topics, groups, ACLs, reassignments and other resources through the brokers. Access holds the
// connection settings and has the methods that can also reach the controllers directly. Format, Import, Export and Metadata work on a node's
// directories.
//
// Many changes take two calls: a Plan method returns what would change, and a second method applies the plan. A call that acts on several resources
// returns Failures if only some of them fail. An error that implements Advising suggests a next step.
package admin
