// Package plural formats a number with words that agree with it.
//
//kvorum:pure
package plural

import "strconv"

// Count formats a number with a regular noun, such as "1 partition" or "2 partitions".
func Count(n int, noun string) string { return Phrase(n, noun, noun+"s") }

// Phrase formats a number with the singular or plural form of a phrase, such as "1 partition has" or "2 partitions have".
func Phrase(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return strconv.Itoa(n) + " " + plural
}
