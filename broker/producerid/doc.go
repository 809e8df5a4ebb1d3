// Package producerid allocates IDs for idempotent producers, each at most once in the lifetime of the cluster (RPCProducerIdManager in Apache Kafka).
// broker/handler takes one ID for each InitProducerId request. The controllers assign IDs to a broker in blocks.
//
// Producers are idempotent by default and cannot write their first record without an ID. A broker therefore prefetches blocks and keeps one more
// block in reserve on disk. New producers can then start while all controllers are down, even on a broker that restarted during the outage
// (docs/internals/design/0008-serving-without-quorum.md).
package producerid
