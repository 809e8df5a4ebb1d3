// Package group implements the group coordinator. It runs the state machines of broker/coordinator/group/core for the partitions of __consumer_offsets that
// this broker leads.
//
//	handler → Groups → statelog.Runtime (one loop per partition) → core.Core
//
// Package broker/coordinator/statelog queues events, appends records and waits for them to commit. This package converts requests into events and results into
// responses.
package group
