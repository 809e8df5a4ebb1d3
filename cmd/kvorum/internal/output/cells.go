package output

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvorum/internal/kafka"
)

// Count formats a number with its noun, such as "1 partition" or "2 partitions".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Decimal(int64(n)) + " " + noun
}

// CountWithVerb is like Count with a verb, such as "1 partition is" or "2 partitions are".
func CountWithVerb(n int, noun string) string {
	if n == 1 {
		return Count(n, noun) + " is"
	}
	return Count(n, noun) + " are"
}

// Decimal formats n in base 10.
func Decimal(n int64) string { return strconv.FormatInt(n, 10) }

// OrDash returns s, or a dash if s is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// NumberOrDash formats n, or returns a dash if n is negative.
func NumberOrDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return Decimal(n)
}

// Offset formats an offset, or returns a dash if it is unknown.
func Offset(o kafka.Offset) string { return NumberOrDash(int64(o)) }

// IDs formats IDs as a comma-separated list, or returns a dash if there are none.
func IDs(list []int32) string {
	text := make([]string, len(list))
	for i, id := range list {
		text[i] = strconv.Itoa(int(id))
	}
	return OrDash(strings.Join(text, ","))
}

// AbbreviateList joins the first few names with spaces, and counts the rest.
func AbbreviateList(names []string) string {
	if len(names) <= maxListed {
		return strings.Join(names, " ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], " "), len(names)-maxListed)
}

// maxListed is the maximum number of names in one list of text output. JSON output lists all of them.
const maxListed = 10

// Bytes formats a size in human-readable binary units.
func Bytes(n int64) string {
	if n < 0 {
		return "-"
	}
	units, size, unit := []string{"KiB", "MiB", "GiB", "TiB", "PiB"}, float64(n), "B"
	for _, u := range units {
		if size < 1024 {
			break
		}
		size, unit = size/1024, u
	}
	if unit == "B" {
		return Decimal(n) + " B"
	}
	return fmt.Sprintf("%.1f %s", size, unit)
}

// PartitionName formats a partition as Apache Kafka does, such as "orders-0".
func PartitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}

// PartitionCount is Count for partitions.
func PartitionCount(n int) string { return Count(n, "partition") }

// Time formats t as RFC 3339, in UTC.
func Time(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// UnixMillis formats a time in Unix milliseconds, or returns a dash if it is negative.
func UnixMillis(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return Time(time.UnixMilli(ms))
}

// Quota formats a quota value, which is nil if the quota is not set.
func Quota(value *float64) string {
	if value == nil {
		return "(none)"
	}
	return strconv.FormatFloat(*value, 'f', -1, 64)
}
