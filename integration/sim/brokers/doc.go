// Package brokers simulates three whole brokers in a testing/synctest bubble, on the power loss file system and an in-memory network. It runs the parts of a
// broker that have goroutines and files of their own, which package sim only models: the log directories, the replicas, repair, the scrubber and the collector
// of stray logs. A real controller decides elections and ISR changes.
//
// A seed selects the faults, but not the order in which goroutines run. Package history judges what the clients read. After each round of faults, the cluster
// must converge without an operator. See docs/internals/simulator.md.
package brokers
