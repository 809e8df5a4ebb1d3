// Package failure defines the errors that the packages below admin share. Use errors.As to find [Failures] or a *[NoController] in an error.
//
// An error that a broker reported also matches the error for its code in franz-go's package kerr, as in errors.Is(err, kerr.TopicAlreadyExists).
package failure
