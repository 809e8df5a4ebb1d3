// Package follower is the fetching side of replication. It sends a replica's requests to other brokers, and applies the responses to a log.
//
// It sits below package replica, which assigns each followed partition to [Fetchers]. By default there is one fetcher for each other broker that leads
// partitions hosted here. A fetcher is a loop with one connection and one fetch session. It makes no decision about a log: it asks each [Replica] for its
// position, and passes the response back, and the replica's core.Follower decides under the replica's own locks. A fetcher's loop never waits for the
// bucket, and a leader may park its fetch while all partitions are idle.
//
// A [Source] sends the requests that concern a single partition. The fetchers, the repair copies of package rebuild and tiered storage all use it.
package follower
