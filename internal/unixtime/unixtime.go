// Package unixtime checks the unit of the numeric timestamps that users specify. A timestamp in the wrong unit is a valid number, but it selects all
// records or none, or makes retention delete a record immediately.
//
//kvorum:pure
package unixtime

import (
	"errors"
	"fmt"
	"time"
)

// ErrInvalid is wrapped by the errors of this package.
var ErrInvalid = errors.New("invalid timestamp")

// The Unix seconds from September 2001 to 2100 count as present-day times. The range is narrow enough that a number fits in at most one unit.
const (
	presentFrom = 1_000_000_000
	presentTo   = 4_102_444_800
)

// maxMillis is the largest number with 13 digits, which is in the year 2286.
const maxMillis = 9_999_999_999_999

var unitNames = map[time.Duration]string{
	time.Second: "seconds", time.Millisecond: "milliseconds", time.Microsecond: "microseconds", time.Nanosecond: "nanoseconds",
}

// IsPresentDay reports whether n is a present-day Unix time in the given unit.
func IsPresentDay(n int64, unit time.Duration) bool {
	seconds := n / int64(time.Second/unit)
	return seconds >= presentFrom && seconds < presentTo
}

// CheckUnit returns an error if n is a present-day Unix time in another unit than want, which is a second, millisecond, microsecond or nanosecond.
func CheckUnit(n int64, want time.Duration) error {
	for unit := time.Second; unit > 0; unit /= 1000 {
		if seconds := n / int64(time.Second/unit); unit != want && IsPresentDay(n, unit) {
			return fmt.Errorf("%w %d: it appears to be in %s (%s), but the unit is Unix %s: use %d",
				ErrInvalid, n, unitNames[unit], time.Unix(seconds, 0).UTC().Format(time.RFC3339), unitNames[want], n*int64(unit)/int64(want))
		}
	}
	return nil
}

// CheckMillis is like CheckUnit for milliseconds, and also rejects numbers with more than 13 digits.
func CheckMillis(n int64) error {
	err := CheckUnit(n, time.Millisecond)
	if err == nil && (n < -maxMillis || n > maxMillis) {
		err = fmt.Errorf("%w %d: it is out of range: use Unix milliseconds, such as 1700000000000", ErrInvalid, n)
	}
	return err
}
