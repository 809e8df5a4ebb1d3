package offsets

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/internal/unixtime"
)

// Position is a position in a partition: absolute, relative to either end, or by timestamp.
type Position struct {
	from offsetFrom
	n    int64 // an offset, a number of offsets, or Unix milliseconds
}

type offsetFrom int

const (
	fromStart offsetFrom = iota // n offsets after the start
	fromEnd                     // n offsets before the end
	fromZero                    // offset n
	fromTime                    // the first record with timestamp n or later
)

// StartOfPartition and EndOfPartition are the two ends of a partition.
var (
	StartOfPartition = Position{from: fromStart}
	EndOfPartition   = Position{from: fromEnd}
)

// ParsePosition parses start, end, N, +N (after the start), -N (before the end) or @TIMESTAMP. A timestamp is Unix milliseconds, a date, an RFC 3339
// time, or -DURATION before now, such as -90m, -1d or -2w.
func ParsePosition(text string, now time.Time) (Position, error) {
	switch {
	case text == "start" || text == "earliest":
		return StartOfPartition, nil
	case text == "end" || text == "latest":
		return EndOfPartition, nil
	case strings.HasPrefix(text, "@"):
		ms, err := ParseTimestamp(text[1:], now)
		return Position{fromTime, ms}, err
	}
	kind, digits := fromZero, text
	if rest, ok := strings.CutPrefix(text, "+"); ok {
		kind, digits = fromStart, rest
	} else if rest, ok := strings.CutPrefix(text, "-"); ok {
		kind, digits = fromEnd, rest
	}
	n, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return Position{}, fmt.Errorf("invalid offset %q: use start, end, N, +N, -N or @TIMESTAMP", text)
	}
	return Position{kind, int64(n)}, nil
}

// timeLayouts are the accepted timestamp formats. A time without a zone is UTC.
var timeLayouts = []string{time.RFC3339Nano, "2006-01-02T15:04:05.999", "2006-01-02T15:04", "2006-01-02"}

// ParseTimestamp converts a date, a time, a number or a negative duration from now to Unix milliseconds.
func ParseTimestamp(text string, now time.Time) (int64, error) {
	if rest, ok := strings.CutPrefix(text, "-"); ok {
		if d, err := parseDuration(rest); err == nil && d >= 0 {
			return max(now.Add(-d).UnixMilli(), 0), nil // ListOffsets gives negative timestamps special meanings.
		}
	}
	if ms, err := strconv.ParseUint(text, 10, 63); err == nil {
		if day, err := time.Parse("20060102", text); err == nil && day.Year()/100 == 20 {
			return 0, fmt.Errorf("%w %s: a number is in Unix milliseconds: write a date as %s", unixtime.ErrInvalid, text, day.Format(time.DateOnly))
		}
		if ms == math.MaxInt64 || strings.Trim(text, "9") == "" || isTurnOfMillennium(time.UnixMilli(int64(ms)).UTC()) { // Scripts use these numbers to mean forever.
			return int64(ms), nil
		}
		return int64(ms), unixtime.CheckMillis(int64(ms))
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return max(t.UnixMilli(), 0), nil
		}
	}
	return 0, fmt.Errorf("invalid time %q: use Unix milliseconds, 2006-01-02, 2006-01-02T15:04:05Z, -1h or -7d", text)
}

// isTurnOfMillennium reports whether t is a date such as 2999-12-31, 3000-01-01 or 9999-12-31.
func isTurnOfMillennium(t time.Time) bool {
	next := t.AddDate(0, 0, 1)
	return t.Year() <= 9999 && next.Year()%1000 == 0 && next.YearDay() <= 2
}

// daysOrWeeks matches the parts of a duration that time.ParseDuration does not support.
var daysOrWeeks = regexp.MustCompile(`[0-9.]+[dw]`)

// parseDuration is like time.ParseDuration, and also accepts the units d for 24 hours and w for 7 days.
func parseDuration(text string) (time.Duration, error) {
	return time.ParseDuration(daysOrWeeks.ReplaceAllStringFunc(text, func(part string) string {
		days, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		if strings.HasSuffix(part, "w") {
			days *= 7
		}
		return strconv.FormatFloat(days*24, 'f', -1, 64) + "h"
	}))
}

// Span is a range of offsets. The end is exclusive.
type Span struct {
	From Position
	// To is nil for an unbounded range.
	To *Position
}

// ParseSpan parses one position, as ParsePosition does, or a range A:B of two positions. The form :B starts at the beginning of the partition. Colons
// within a timestamp need no escaping.
func ParseSpan(text string, now time.Time) (Span, error) {
	from, err := ParsePosition(text, now)
	if err == nil {
		return Span{From: from}, nil
	}
	for i := range text {
		if text[i] != ':' {
			continue
		}
		first, last := text[:i], text[i+1:]
		if first == "" {
			first = "start"
		}
		a, errA := ParsePosition(first, now)
		b, errB := ParsePosition(last, now)
		if errA == nil && errB == nil {
			return Span{a, &b}, nil
		}
		if invalid := cmp.Or(errA, errB); errors.Is(invalid, unixtime.ErrInvalid) {
			err = invalid
		}
	}
	if errors.Is(err, unixtime.ErrInvalid) {
		return Span{}, err
	}
	return Span{}, fmt.Errorf("%w, or a range A:B", err)
}

// BeforeEnd returns the position n offsets before the end of a partition.
func BeforeEnd(n int64) Position { return Position{from: fromEnd, n: n} }

// AtOffset returns the position of an absolute offset.
func AtOffset(offset int64) Position { return Position{fromZero, offset} }

// AtTime returns the position of the first record at or after t.
func AtTime(t time.Time) Position { return Position{fromTime, max(t.UnixMilli(), 0)} }

// TimestampOf returns the Unix milliseconds of a position. ok is false if the position is not a timestamp.
func TimestampOf(at Position) (ms int64, ok bool) { return at.n, at.from == fromTime }

// OffsetIn returns the offset of a position, clamped to a partition's start and end offsets. If the position is a timestamp, pass as timed the offset
// that ListOffsets returned for it.
func OffsetIn(at Position, start, end, timed int64) int64 {
	offset := at.n
	switch at.from {
	case fromStart:
		offset = start + min(at.n, end-start)
	case fromEnd:
		offset = end - at.n
	case fromTime:
		if offset = timed; timed < 0 {
			offset = end // the timestamp is after the last record
		}
	}
	return max(start, min(offset, end))
}

// ClientOffset converts a position for a franz-go consumer, which resolves the position itself.
func ClientOffset(at Position) kgo.Offset {
	switch at.from {
	case fromEnd:
		return kgo.NewOffset().AtEnd().Relative(-at.n)
	case fromZero:
		return kgo.NewOffset().At(at.n)
	case fromTime:
		return kgo.NewOffset().AfterMilli(at.n)
	default:
		return kgo.NewOffset().AtStart().Relative(at.n)
	}
}
