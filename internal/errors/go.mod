// Deprecated: Remove the replace directive that refers to this directory.
module github.com/cockroachdb/errors

go 1.26.0
