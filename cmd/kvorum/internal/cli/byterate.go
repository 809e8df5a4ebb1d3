package cli

import (
	"strconv"

	"kvorum/admin/declared"
)

// ByteRate is a flag or argument in bytes per second. It is positive if set.
type ByteRate int64

// Set parses a rate such as 52428800, 50MB or 50MiB, with an optional /s suffix.
func (r *ByteRate) Set(text string) error {
	n, err := declared.ParseBytes(text)
	*r = ByteRate(n)
	return err
}

// String implements pflag.Value.
func (r *ByteRate) String() string {
	if *r == 0 {
		return ""
	}
	return strconv.FormatInt(int64(*r), 10)
}

// Type implements pflag.Value. It returns the placeholder that the help shows for the value.
func (r *ByteRate) Type() string { return "bytes" }
