// Package core implements a replica's decisions as pure state machines: when a leader advances the high watermark, when it expands or shrinks the
// ISR, and what a follower truncates before it appends.
//
// Its shell, broker/replica, feeds it events (appends, follower fetches, new images, AlterPartition responses and timer ticks) and carries out the
// effects. The package uses no log, clock, lock or goroutine, so the simulator runs it unchanged.
//
//kvorum:pure
package core
