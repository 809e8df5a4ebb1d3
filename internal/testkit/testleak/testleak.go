// Package testleak detects goroutines leaked by tests.
package testleak

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"
)

// attempts is how many times goleak checks, for half a second each time. On a busy machine, an exiting goroutine may need longer than one check to
// finish.
const attempts = 20

// Find returns an error if any goroutines do not exit.
func Find(options ...goleak.Option) error { return find(attempts, options...) }

func find(attempts int, options ...goleak.Option) (err error) {
	for range attempts {
		if err = goleak.Find(options...); err == nil {
			return nil
		}
	}
	return err
}

// None fails the test if it leaks goroutines.
func None(t testing.TB, options ...goleak.Option) {
	t.Helper()
	if err := Find(options...); err != nil {
		t.Error(err)
	}
}

// Main runs a package's tests and fails if they leak goroutines.
func Main(m *testing.M, options ...goleak.Option) {
	code := m.Run()
	if code == 0 {
		if err := Find(options...); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
