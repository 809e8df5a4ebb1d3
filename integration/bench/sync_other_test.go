//go:build processes && !unix

package bench

import "testing"

func syncDisks() {}

func touchFreeMemory(*testing.T, int) {}
