// Package join provides Join for callers that do not want a stack trace.
package join

import "errors"

// Join calls the standard errors.Join.
func Join(errs ...error) error { return errors.Join(errs...) }
