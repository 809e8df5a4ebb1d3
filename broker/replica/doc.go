// Package replica manages this broker's replicas: the partitions that it leads or follows, and the requests that wait on them.
//
// It sits between the request handlers and coordinators above and the storage logs below. Partitions applies each metadata image (Publish) and serves
// Produce, Fetch, ListOffsets and related requests. Leader and follower decisions are made in the pure core subpackage, and Partition carries out
// their effects.
//
// The locks, from outermost to innermost, are:
//
//   - Partitions.mu guards the partition map. It is never held while another lock is acquired.
//   - Partition.role is held shared during an append or a read, and exclusively while the partition changes its role.
//   - Partition.mu guards the core and the lists of waiting requests. It is held for a few hundred nanoseconds and never during I/O.
//
// The fetchers of package follower replicate the partitions that other brokers lead, and pass each response to Partition.ApplyResponse. Run starts them
// and waits for them.
//
// Package rebuild replaces a log with a copy, for a repair or a log directory move. Tiered storage is reached only through [Tier], and a fetch
// never blocks on the bucket.
package replica
