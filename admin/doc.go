// Package admin is the administrative client for kvorum and Apache Kafka clusters. The command line and the web console are built on it.
//
// Call Connect to get a Cluster, whose methods manage topics, groups, ACLs, reassignments and other resources through the brokers. Access holds the
// connection settings and has the methods that can also reach the controllers directly. Format, Import, Export and Metadata work on a node's
// directories.
//
// Many changes take two calls: a Plan method returns what would change, and a second method applies the plan. A call that acts on several resources
// returns Failures if only some of them fail. An error that implements Advising suggests a next step.
//
// # Fields and methods of aliases
//
// Most option and result types are aliases for types in the package that implements their subject. The comment of each alias links to the
// definition, which documents the fields and methods. For example, for NewTopic = topics.NewTopic and Format = storage.Format:
//
//	go doc kvorum/admin/internal/topics.NewTopic
//	go doc kvorum/admin/storage.Format
//
// The offline, recovery and migration tools are in [kvorum/admin/metadata], [kvorum/admin/storage] and [kvorum/admin/migrate]. All other subjects
// are in admin/internal. Applications should import only admin, because the packages below it can change in any release.
package admin
