package configdef

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ValidOffsetReset corresponds to ShareGroupAutoOffsetResetStrategy.Validator. It accepts earliest, latest, or by_duration: followed by a non-negative ISO
// 8601 duration.
type ValidOffsetReset struct{}

// Check implements Validator.
func (ValidOffsetReset) Check(name string, v Value) *Error {
	if v.Text == "earliest" || v.Text == "latest" {
		return nil
	}
	if rest, ok := strings.CutPrefix(v.Text, "by_duration:"); ok && notNegativeDuration(rest) {
		return nil
	}
	return InvalidValue(name, v.Text, "Invalid value `"+v.Text+"` for configuration "+name+
		". The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.")
}

// String implements Validator.
func (ValidOffsetReset) String() string { return "[latest, earliest, by_duration:PnDTnHnMn.nS]" }

// isoDuration is the grammar of Java's Duration.parse.
var isoDuration = regexp.MustCompile(
	`(?i)^([-+]?)P(?:([-+]?[0-9]+)D)?(T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]{0,9}))?S)?)?$`)

func notNegativeDuration(s string) bool {
	nanos, ok := durationOf(s)
	const longest = 9.2e18 * 1e9 // Java stores the seconds in 64 bits
	return ok && nanos >= 0 && nanos < longest
}

// durationOf parses an ISO 8601 duration and returns it in nanoseconds.
func durationOf(s string) (nanos float64, ok bool) {
	m := isoDuration.FindStringSubmatch(s)
	if m == nil || strings.EqualFold(m[3], "T") || m[2] == "" && m[3] == "" {
		return 0, false
	}
	for i, seconds := range map[int]float64{2: 86400, 4: 3600, 5: 60, 6: 1} {
		if m[i] == "" {
			continue
		}
		n, err := strconv.ParseInt(m[i], 10, 64)
		if err != nil {
			return 0, false
		}
		nanos += float64(n) * seconds * 1e9
	}
	if fraction, err := strconv.ParseFloat("0."+m[7], 64); err == nil {
		if strings.HasPrefix(m[6], "-") {
			fraction = -fraction
		}
		nanos += fraction * 1e9
	}
	if m[1] == "-" {
		nanos = -nanos
	}
	return nanos, true
}

// OffsetReset is the initial position of a share group in a partition (share.auto.offset.reset). It is the first record if Earliest is set, the first
// record no older than Ago if Ago is set, and otherwise the end of the log.
type OffsetReset struct {
	Earliest bool
	Ago      time.Duration // zero if not set
}

// ParseOffsetReset parses a value that has already been validated. It clamps the duration so that it fits in a time.Duration.
func ParseOffsetReset(text string) OffsetReset {
	rest, ok := strings.CutPrefix(text, "by_duration:")
	if !ok {
		return OffsetReset{Earliest: text == "earliest"}
	}
	nanos, _ := durationOf(rest)
	return OffsetReset{Ago: time.Duration(max(1, min(nanos, math.MaxInt64/2)))}
}
