// Package statelog runs coordinators: whoever leads a partition of a topic like
// __consumer_offsets keeps the state that its records say, and decides what comes next.
//
//	shell → Runtime.Ask → shard (one loop per partition) → core.Core → Log (a led partition)
//	                                                           ↕
//	                                                      core.State: what it is about
//
// The Runtime waits for everything that has to be waited for: the log when a partition
// was won, requests, timers, the high watermark. The State is dropped when the partition
// is lost. Requests that come in while a loop is busy are decided together and appended
// as one batch (group commit).
//
// # A new coordinator
//
//  1. A pure package has the State (core.State says what its methods owe): a fold of
//     the records, and Step, which takes events of types of your own, core.Loaded, core.Fired and
//     core.RolledBack. broker/group is one; jobs_test.go here is the smallest. List the
//     package with the pure ones of internal/lint.
//  2. What is to be done outside, once a record is committed, is a task (core.Effects):
//     a transaction's markers, say. Options.Do gets it, does it on goroutines that end
//     with the ctx, and tells the State by an event. Who waits for that is answered by
//     the Step that hears of it. What a decision needs from outside before it is made,
//     such as a producer id, the shell gets first and puts into the event.
//  3. A shell turns requests into events and answers into responses: Runtime.Ask.
//     Configuration and images that decisions need come by Options.World; what happened
//     to all partitions, like the end of topics, by Runtime.Send.
//  4. Package broker puts the Runtime into its stateLogs, by the name of the topic: from
//     then on it is elected and resigns as this broker's leadership changes.
package statelog
