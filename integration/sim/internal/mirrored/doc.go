// Package mirrored is the simulator's model of one mirrored partition. Three replicas mirror the partition with the production logs, and act on the
// decisions of broker/mirroring/core and broker/replica/core. The source is a production log too. The controller and the operator are models.
//
// The source serves a prefetch in a later step, and the leader applies half of the responses in a later step, so any fault can occur in between. The oracle
// checks these invariants:
//
//   - SameRecords: a leader that appends has the source's records at the source's offsets, unless the source was truncated after it served the response.
//   - PrefetchContinues: after a complete append, the prefetch is the request that the leader needs.
//   - NoSilentGap: the log skips deleted records only after an operator has accepted the gap.
//   - NoFalseDivergence, TruncatesOnce: a partition diverges only if the source has lost records, and a truncation spares the records that were mirrored
//     after it.
//   - CatchesUp, Promotes, Replicates: the mirror reaches the source's end, the promotion completes, and all replicas get the same records.
//   - StopPoint, NoOpenTransaction: the stop point describes the log, and no mirrored transaction stays open.
//   - NoProducerCollision: new producers can write although they have the IDs of mirrored producers.
//   - KnowsNewProducers: a leader knows every producer that has written since the promotion.
package mirrored
