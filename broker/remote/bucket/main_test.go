package bucket

import (
	"testing"

	"kvorum/internal/testparallel"
)

func TestMain(m *testing.M) {
	testparallel.Raise()
	m.Run()
}
