package group

import (
	"regexp"
	"strconv"
	"time"
)

// isoDuration matches the commonly used subset of the java.time.Duration syntax.
var isoDuration = regexp.MustCompile(`^(?i)P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)

// TimeBefore parses the PnDTnHnMnS of --by-duration, and returns the time that long before now. The result is not before 1970, because ListOffsets
// gives negative timestamps special meanings.
func TimeBefore(now time.Time, duration string) (_ time.Time, ok bool) {
	m := isoDuration.FindStringSubmatch(duration)
	if m == nil || m[1]+m[2]+m[3]+m[4] == "" {
		return time.Time{}, false
	}
	seconds := 0.0
	for i, unit := range []float64{24 * 3600, 3600, 60, 1} {
		n, _ := strconv.ParseFloat("0"+m[i+1], 64) // An overflow is infinity, which the result is limited for.
		seconds += n * unit
	}
	return now.Add(-time.Duration(min(seconds, float64(now.Unix())) * float64(time.Second))), true
}

// ParseDatetime parses the formats that the Apache Kafka tools accept for --to-datetime. A time without a zone is in UTC.
func ParseDatetime(text string) (_ time.Time, ok bool) {
	for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
		if at, err := time.Parse("2006-01-02T15:04:05"+zone, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
