package configform

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// unit is a suffix of a duration or a size, with its value in milliseconds or bytes.
type unit struct {
	name    string
	factor  int64
	aliases string // other accepted spellings, separated by spaces
}

// scale is a family of units.
type scale struct {
	// units is sorted by factor, largest first. inputOnly lists the units that are accepted but never shown.
	units, inputOnly []unit
	examples         string
}

var (
	durations = &scale{
		units: []unit{
			{"d", 86_400_000, "day days"}, {"h", 3_600_000, "hour hours"}, {"min", 60_000, "m minute minutes"},
			{"s", 1000, "sec second seconds"}, {"ms", 1, ""},
		},
		inputOnly: []unit{{"w", 7 * 86_400_000, "week weeks"}},
		examples:  "a duration such as 7 d",
	}
	sizes = &scale{
		units:     []unit{{"TiB", 1 << 40, ""}, {"GiB", 1 << 30, ""}, {"MiB", 1 << 20, ""}, {"KiB", 1 << 10, ""}, {"B", 1, "bytes"}},
		inputOnly: []unit{{"TB", 1e12, ""}, {"GB", 1e9, ""}, {"MB", 1e6, ""}, {"kB", 1e3, ""}},
		examples:  "a size such as 1 GiB",
	}
)

// measure is the unit in which a config is stored. The zero measure means that the config is neither a duration nor a size.
type measure struct {
	scale  *scale
	factor int64
	name   string
}

// measureOf derives the unit of a numeric config from its name, as Apache Kafka's naming conventions allow.
func measureOf(name string) measure {
	switch last := name[strings.LastIndexByte(name, '.')+1:]; {
	case last == "ms":
		return measure{durations, 1, "milliseconds"}
	case last == "seconds":
		return measure{durations, 1000, last}
	case last == "minutes":
		return measure{durations, 60_000, last}
	case last == "hours":
		return measure{durations, 3_600_000, last}
	case strings.HasSuffix(name, ".bytes.per.second"), strings.HasSuffix(name, ".throttled.rate"), strings.HasSuffix(name, "_byte_rate"):
		return measure{sizes, 1, "bytes per second"}
	case last == "bytes", strings.HasSuffix(name, ".buffer.size"):
		return measure{sizes, 1, "bytes"}
	}
	return measure{}
}

// format returns a stored value in the largest unit that represents it exactly, so that parse returns the same value. Other values remain plain numbers.
func (m measure) format(value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	if m.scale == nil || err != nil || n <= 0 {
		return value
	}
	for _, u := range m.scale.units {
		if per := u.factor / m.factor; u.factor > 1 && per > 0 && n%per == 0 {
			return strconv.FormatInt(n/per, 10) + " " + u.name
		}
	}
	return value
}

// term matches one number with its unit. The digits are limited, because the arithmetic has arbitrary precision.
var term = regexp.MustCompile(`^(\d{1,19}(?:\.\d{1,19})?) *([A-Za-z]+) *`)

// maxTerms limits the terms of a sum such as "1 h 30 min".
const maxTerms = 6

// parse converts a duration or a size to the stored unit.
func (m measure) parse(text string) (string, error) {
	invalid := fmt.Errorf("must be %s, or a number of %s", m.scale.examples, m.name)
	if strings.HasSuffix(m.name, " per second") {
		text = strings.TrimSuffix(text, "/s")
	}
	sum := new(big.Rat)
	for terms := 0; text != "" || terms == 0; terms++ {
		match := term.FindStringSubmatch(text)
		if match == nil || terms == maxTerms {
			return "", invalid
		}
		number, _ := new(big.Rat).SetString(match[1]) // The pattern admits only decimal numbers.
		factor := m.scale.factorOf(match[2])
		if factor == 0 {
			return "", invalid
		}
		sum.Add(sum, number.Mul(number, big.NewRat(factor, m.factor)))
		text = text[len(match[0]):]
	}
	if !sum.IsInt() {
		return "", fmt.Errorf("must be a whole number of %s", m.name)
	}
	return sum.Num().String(), nil
}

// factorOf returns the factor of a unit, or 0 if the scale has no such unit.
func (s *scale) factorOf(name string) int64 {
	if name == "M" { // It can mean months, and a retention of as many minutes would delete records.
		return 0
	}
	for _, units := range [][]unit{s.units, s.inputOnly} {
		for _, u := range units {
			for spelling := range strings.FieldsSeq(u.name + " " + u.aliases) {
				if strings.EqualFold(name, spelling) {
					return u.factor
				}
			}
		}
	}
	return 0
}

// convert returns the value of the config from in the unit of the config to, such as log.retention.hours in the unit of retention.ms.
func convert(value, from, to string) string {
	source, target := measureOf(from), measureOf(to)
	n, ok := new(big.Int).SetString(strings.TrimSpace(value), 10)
	if !ok || n.Sign() < 0 || source.scale == nil || source.scale != target.scale || source.factor < target.factor {
		return value
	}
	return n.Mul(n, big.NewInt(source.factor/target.factor)).String()
}
