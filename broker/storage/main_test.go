package storage

import (
	"testing"

	"kvorum/internal/testkit/testparallel"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	m.Run()
}
