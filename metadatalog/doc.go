// Package metadatalog stores the metadata log: Kafka record batches by offset, their leader epochs, and the log start offset. It also stores the few
// small values that must change in the same atomic write (the applied Raft index and the state machine's own state).
//
// Controllers and brokers use the same code. On a controller the writer is Raft's apply loop; on a broker it is the metadata fetcher. Both replay the
// log from the store into a metadata image, and a controller also serves brokers' fetches from it. Everything in the store is committed. The fetcher
// is responsible for batches that a broker has fetched but does not yet know to be below the high watermark.
//
// # Durability
//
// Each write is atomic, and after a crash the store holds a prefix of the writes: a later write never survives unless all earlier ones do. Append
// does not fsync unless asked to; Sync returns once all previous writes are on disk. Reset and Restore are durable when they return.
// TrimTo need not be, because it is harmless if the trimmed batches reappear.
//
// The format is described in docs/internals/formats/metadata-store.md.
package metadatalog
