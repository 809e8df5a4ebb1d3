// Package transactions lists, describes and aborts transactions. Call [FindHanging] if a read_committed consumer does not advance, and [Resolve] if a
// coordinator has lost the state of a transaction.
package transactions
