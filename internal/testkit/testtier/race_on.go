//go:build race

package testtier

// Race reports whether the race detector is enabled.
const Race = true
