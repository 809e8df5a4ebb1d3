// Package deletion decides when records may be removed from a partition log. It is the pure core behind retention, compaction, DeleteRecords and the
// movement of log start offsets between replicas (docs/internals/design/0024-deletion.md). Packages storage, logdirs and replica carry out its decisions.
//
// A record is destroyed only if the cluster's current config or an explicit request calls for it. Three rules keep one outdated or damaged node from
// deciding that for the cluster:
//
//   - A broker selects what has expired, obtains a Confirmation that its metadata and its clock are current, and only then deletes (permit.go, retention.go).
//   - A log start offset moves from one replica to another only with a Proof (start.go).
//   - A replica that may have missed a tombstone or a transaction marker does not continue its log (purge.go).
//
//kvorum:pure
package deletion
