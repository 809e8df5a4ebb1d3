// Package cluster describes the brokers of a cluster, and manages their registrations, configs and log directories.
//
// Start with [Describe] or [Brokers]. After you change metadata, call [AwaitApplied] if every broker must know the change before you continue.
package cluster
