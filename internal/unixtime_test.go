package internal_test

import (
	"errors"
	"math"
	"strings"
	"testing"

	"kvorum/internal/unixtime"
)

// maxMillis is the value that package unixtime must use.
const maxMillis = 9_999_999_999_999

func TestCheckMillisNamesTheUnit(t *testing.T) {
	const rest = " (2023-11-14T22:13:20Z), but the unit is Unix milliseconds: use "
	for n, want := range map[int64]string{
		0: "", 1000: "", 946684800000: "", 1700000000123: "", maxMillis: "",
		1700000000:          "in seconds" + rest + "1700000000000",
		1700000000123456:    "in microseconds" + rest + "1700000000123",
		1700000000123456789: "in nanoseconds" + rest + "1700000000123",
		-86400000:           "", math.MinInt64: "out of range", 20260131120000: "out of range", math.MaxInt64: "out of range",
	} {
		if err := unixtime.CheckMillis(n); errors.Is(err, unixtime.ErrInvalid) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%d: got %v, want %q", n, err, want)
		}
	}
}
