// Package records produces, consumes, filters, analyzes and deletes records for admin. Package schemas encodes and decodes their keys and values.
package records
