// Package records produces, consumes, filters, analyzes and deletes records. Call [Write] to produce and [Read] to consume. [WriteOne] and [Browse] do the
// same with the JSON representation of a record.
//
// The package suits tools that inspect or repair topics. For an application's own traffic, use a Kafka client. [kvorum/admin/schemas] encodes and decodes
// keys and values.
package records
