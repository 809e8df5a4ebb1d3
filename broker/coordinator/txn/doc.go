// Package txn is the transaction coordinator. It runs the broker/coordinator/txn/core state machine for each partition of __transaction_state that this
// broker leads.
//
//	handler → Coordinator → statelog.Runtime (one loop per partition) → state machine
//	                ↑                                                     │ core.Markers, once committed
//	                └─ core.Marked ◀── all markers written ◀── WriteTxnMarkers to the partition leaders
//
// Marker writes are retried until every partition has its marker. Markers for a partition without a leader wait in the coordinator. After a failover,
// the new coordinator writes all markers again. This is safe because a leader recognizes by the epochs that a marker's transaction has already ended,
// or else asks the coordinator to confirm the transaction that the marker would end (core.Marker.Admit).
package txn
