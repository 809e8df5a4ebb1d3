// Package core is the transaction coordinator's state machine. It takes events and produces records, responses, timers and tasks, without doing any
// I/O. Its state is the fold of its records.
//
//	                 add partitions          EndTxn, InitProducerId
//	InitProducerId   or offsets              or timeout              all markers written
//	───────▶ Empty ───────────▶ Ongoing ─────────────▶ PrepareCommit ─────────▶ CompleteCommit
//	                                                   PrepareAbort             CompleteAbort
//
// One State holds the transactional IDs of one partition of __transaction_state. broker/coordinator/statelog runs it, and broker/coordinator/txn is the
// shell around both. The PrepareCommit or PrepareAbort record is the decision. Once that record is committed, the outcome cannot change, and each coordinator
// reissues its Markers task until every partition of the transaction has the marker.
//
// The behavior matches TransactionCoordinator and TransactionMetadata in Apache Kafka 4.3. Clients that use the protocol from before KIP-890 (version
// 0 here) can coexist with clients that use version 2. The differences from Apache Kafka are:
//
//   - A request that arrives while a transaction is completing is held briefly instead of failing immediately with CONCURRENT_TRANSACTIONS, because
//     some clients do not retry.
//   - A fenced producer cannot end the transaction of the producer that fenced it.
//   - A producer that tries to commit a transaction that has already been aborted is fenced, because INVALID_TXN_STATE is fatal for clients
//     (KAFKA-20785).
//
//kvorum:pure
package core
