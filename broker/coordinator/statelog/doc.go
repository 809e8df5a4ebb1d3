// Package statelog is the coordinator runtime. The leader of a partition of an internal topic such as __consumer_offsets holds the state built from
// the partition's records and processes requests against that state.
//
//	shell → Runtime.Submit → shard (one loop per partition) → core.Core → Log (leader replica)
//	                                                           ↕
//	                                                      core.State (the state machine)
//
// The Runtime does all the waiting: for the log to load after an election, for requests, for timers and for the high watermark. The State is dropped
// when this broker loses leadership. Requests that arrive while a loop is busy are processed together and appended as one batch (group commit).
//
// # Adding a coordinator
//
//  1. Implement core.State in a pure package. It consists of a fold over the records and of Step, which handles your own event types as well as
//     core.Loaded, core.Fired and core.RolledBack. broker/coordinator/group/core is one example, and jobs_test.go in this package is the smallest.
//  2. Model external work that follows a committed record, such as writing transaction markers, as a task (core.Effects). Options.Do receives the
//     task, runs it on goroutines that stop when ctx is done, and reports the result to the State as an event. The Step that handles this event
//     responds to any waiting request. If a decision needs external input, such as a producer ID, the shell obtains it first and puts it in the
//     event.
//  3. Write a shell that converts requests to events and results to responses, using Runtime.Submit. Supply configs and metadata images through
//     Options.World. Broadcast events that affect all partitions, such as topic deletion, with Runtime.Send.
//  4. Register the Runtime in package broker's stateLogs under the topic name. It is then elected and resigns as this broker's partition leadership
//     changes.
package statelog
