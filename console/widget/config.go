package widget

import (
	"math"
	"strconv"
	"strings"
)

// millisecondsIn maps the last part of the name of a duration config to its unit.
var millisecondsIn = map[string]int64{"ms": 1, "secs": 1000, "seconds": 1000, "minutes": 60_000, "hours": 3_600_000}

// ConfigValue formats the value of a config or quota in the unit that its name implies: "604800000" for retention.ms is "7 d", and "1048576" for
// segment.bytes is "1 MiB". The result may be rounded, so it is for display only. A value without a known unit is returned unchanged.
func ConfigValue(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return value
	}
	unit, isDuration := millisecondsIn[name[strings.LastIndexByte(name, '.')+1:]]
	switch {
	case n == math.MaxInt64 && strings.Contains(name, "."), n == -1 && strings.Contains(name, "retention."):
		return "unlimited"
	case n == -2 && strings.Contains(name, "local.retention."):
		return "same as " + strings.Replace(name, "local.", "", 1)
	case n < 0:
		return value
	case isDuration && n <= math.MaxInt64/unit:
		return Duration(n * unit).String()
	case hasSuffix(name, "_byte_rate", ".throttled.rate", ".bytes.per.second"):
		return Size(n).String() + "/s"
	case hasSuffix(name, ".bytes", ".buffer.size"):
		return Size(n).String()
	}
	return value
}

func hasSuffix(name string, suffixes ...string) bool {
	for _, suffix := range suffixes {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}
