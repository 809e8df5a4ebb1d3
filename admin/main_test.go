package admin_test

// The tests and examples of the packages below admin are here unless they need unexported names, so that the server is linked only once.

import (
	"testing"

	"kvorum/internal/testkit/testparallel"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	m.Run()
}
