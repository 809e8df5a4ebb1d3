package main_test

import (
	"testing"

	"kvorum/cmd/kvorum/internal/cli"
)

func TestByteRate(t *testing.T) {
	for text, want := range map[string]cli.ByteRate{
		"1": 1, "50000000": 50e6, "10MB": 10e6, "10MiB": 10 << 20, "1.5 MB/s": 1.5e6, "2gb": 2e9, "3kB": 3000,
		"0": 0, "-5": 0, "10M": 0, "MB": 0, "": 0, "1e30": 0, "fast": 0, "NaN": 0, "Inf": 0,
	} {
		var r cli.ByteRate
		if err := r.Set(text); r != want || (err == nil) != (want > 0) {
			t.Errorf("%q: got %d, want %d: %v", text, r, want, err)
		}
	}
}
