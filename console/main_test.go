package console

import (
	"fmt"
	"os"
	"sync"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/internal/testkit/testparallel"
)

// shared is the cluster of the tests that only read. openShared starts it on first use.
var shared struct {
	start   sync.Once
	cluster *kvorumtest.Cluster
	err     error
}

func TestMain(m *testing.M) {
	testparallel.Raise()
	code := m.Run()
	if shared.cluster != nil {
		if err := shared.cluster.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
