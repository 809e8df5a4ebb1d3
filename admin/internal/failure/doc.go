// Package failure holds the errors that all parts of admin share: a broker's error response with its message, and the per-resource errors of a bulk
// operation.
package failure
