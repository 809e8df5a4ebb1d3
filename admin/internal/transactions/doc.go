// Package transactions lists, describes and aborts transactions for admin, including hanging transactions and transactions whose state was lost.
package transactions
