package failure

import (
	"maps"
	"slices"
	"strings"
)

// Failures is the error of a bulk operation that failed for some resources. It maps the name of each failed resource to its error. The operation
// succeeded for all other resources.
type Failures map[string]error

// Error returns one line per failure, sorted by resource name.
func (f Failures) Error() string {
	var lines []string
	for _, err := range f.Unwrap() {
		lines = append(lines, err.Error())
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the errors, sorted by resource name.
func (f Failures) Unwrap() []error {
	all := make([]error, 0, len(f))
	for _, name := range slices.Sorted(maps.Keys(f)) {
		all = append(all, f[name])
	}
	return all
}

// Err returns f, or nil if f is empty.
func (f Failures) Err() error {
	if len(f) == 0 {
		return nil
	}
	return f
}
