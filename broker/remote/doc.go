// Package remote runs tiered storage (KIP-405) for the replicas of one broker. It copies sealed segments to the bucket, tells each log how much of it is
// remote, applies remote retention, and deletes the segments of deleted topics.
//
// Package core makes the decisions, and package tasks defines the steps that carry them out. Package catalog replicates the list of remote segments,
// package object stores the segments in a package bucket store, and package reader serves the reads.
// docs/internals/design/0020-tiered-storage.md explains the rules.
//
// A Service has four loops. The scheduler owns the state of the hosted partitions and starts a task for each copy, deletion or alignment of leader
// epochs. The prober checks the bucket, the auditor checks the segments in it, and the sweeper handles deleted topics.
package remote
