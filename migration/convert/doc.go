// Package convert translates between Kafka's znodes and the records of the metadata log.
//
// Records implements the metadata copy at the start of a migration (KIP-866). It returns the same records that Apache Kafka controllers write for the
// same znodes. Dual write goes in the other direction: All and Changed return the znodes that a metadata image requires, and Writes compares them
// with the existing znodes so that only the differences are written. The package does no I/O; the caller supplies IDs and randomness.
//
//kvorum:pure
package convert
