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
// Followers replicate through fetchers, which Run starts and waits for. By default there is one fetcher for each other broker that leads partitions
// hosted here. A fetcher is a loop with one connection and one fetch session, and passes each response to Partition.applyResponse.
//
// The offsets of a tiered partition below its local start are read through Config.Remote. Neither a fetch nor a fetcher's loop blocks on the bucket.
package replica
