//go:build !unix

package bench

import "testing"

func syncDisks() {}

func touchFreeMemory(*testing.T, int) {}
