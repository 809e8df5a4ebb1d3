// Package core decides how a broker replicates the metadata log: which node to fetch from, which of the fetched batches may be stored, and when the
// broker has caught up. Its shell, broker/metadata, sends the requests and stores the log on disk.
//
// The package also extracts the current leader from a controller's response (Leader), for code that searches for the active controller.
//
//kvorum:pure
package core
