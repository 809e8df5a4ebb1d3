package avro

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// unit describes how a logical type counts time, since 1970 or since midnight, and its ISO 8601 layout.
type unit struct {
	of     kind // underlying numeric type
	unit   time.Duration
	layout string
}

var units = map[string]unit{
	"date":                   {kindInt, 24 * time.Hour, time.DateOnly},
	"time-millis":            {kindInt, time.Millisecond, "15:04:05.000"},
	"time-micros":            {kindLong, time.Microsecond, "15:04:05.000000"},
	"timestamp-millis":       {kindLong, time.Millisecond, "2006-01-02T15:04:05.000Z"},
	"timestamp-micros":       {kindLong, time.Microsecond, "2006-01-02T15:04:05.000000Z"},
	"timestamp-nanos":        {kindLong, time.Nanosecond, "2006-01-02T15:04:05.000000000Z"},
	"local-timestamp-millis": {kindLong, time.Millisecond, "2006-01-02T15:04:05.000"},
	"local-timestamp-micros": {kindLong, time.Microsecond, "2006-01-02T15:04:05.000000"},
	"local-timestamp-nanos":  {kindLong, time.Nanosecond, "2006-01-02T15:04:05.000000000"},
}

// uuid is the logical type for 16 bytes that are formatted like uuidExample. A string with this logical type is already in that format.
const uuid, uuidExample = "uuid", "89791762-2336-4186-9674-299b90a802e2"

func uuidText(b []byte) string {
	text := hex.EncodeToString(b)
	return text[:8] + "-" + text[8:12] + "-" + text[12:16] + "-" + text[16:20] + "-" + text[20:]
}

// supportsLogical reports whether a logical type applies to the schema's type. Logical types that do not apply are ignored.
func (s *Schema) supportsLogical(logical string) bool {
	switch logical {
	case "decimal":
		return s.kind == kindBytes || s.kind == kindFixed
	case uuid:
		return s.kind == kindFixed && s.size == 16
	}
	u, timed := units[logical]
	return timed && u.of == s.kind
}

// example returns a sample time in the unit's layout.
func (u unit) example() string {
	return time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC).Format(u.layout)
}

// count parses a date or time and returns it as a number of units. Fractional seconds are optional.
func (u unit) count(text string) (int64, error) {
	layout, _, _ := strings.Cut(u.layout, ".0")
	if strings.HasSuffix(u.layout, "Z") {
		layout += "Z07:00"
	}
	at, err := time.Parse(layout, text)
	if err != nil {
		return 0, errors.New("invalid format")
	}
	if !strings.HasPrefix(u.layout, "2006") {
		at = at.AddDate(1970, 0, 0) // A time of day parses as year 0.
	}
	if at.Nanosecond()%int(min(u.unit, time.Second)) != 0 {
		return 0, fmt.Errorf("the precision is finer than %v", u.unit)
	}
	seconds := at.Unix()
	if u.unit > time.Second {
		return seconds / int64(u.unit/time.Second), nil
	}
	if u.unit == time.Nanosecond && !time.Unix(0, at.UnixNano()).Equal(at) {
		return 0, errors.New("out of range")
	}
	return seconds*int64(time.Second/u.unit) + int64(at.Nanosecond())/int64(u.unit), nil
}

// maxDecimal is the size in bytes of the largest decimal that is formatted as a number. Formatting time grows faster than linearly with the size.
const maxDecimal = 1024

// decimal formats a big-endian two's complement integer with scale digits after the decimal point.
func decimal(b []byte, scale int) string {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	digits := n.String()
	minus := ""
	if rest, negative := strings.CutPrefix(digits, "-"); negative {
		minus, digits = "-", rest
	}
	if scale == 0 {
		return minus + digits
	}
	if missing := scale + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	return minus + digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
}

// looksDecimal reports whether text looks like a number. Interpreted as bytes, it would encode a different number.
func looksDecimal(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return text != "" && (err == nil || errors.Is(err, strconv.ErrRange))
}

// unscaled returns the unscaled value of a decimal as a big-endian integer. The result has the size of the fixed type or, for bytes, the minimum
// size.
func unscaled(number string, s *Schema) ([]byte, error) {
	digits, exponent := number, 0
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(number[i+1:]); err != nil || exponent > maxScale || exponent < -maxScale {
			return nil, errors.New("the exponent is out of range")
		}
		digits = number[:i]
	}
	digits, minus := strings.CutPrefix(digits, "-")
	whole, fraction, _ := strings.Cut(digits, ".")
	digits = strings.TrimLeft(whole+fraction, "0")
	if missing := s.scale + exponent - len(fraction); missing >= 0 {
		if digits != "" {
			digits += strings.Repeat("0", missing)
		}
	} else if cut := max(len(digits)+missing, 0); strings.Trim(digits[cut:], "0") == "" {
		digits = digits[:cut]
	} else {
		return nil, errors.New("too many digits after the decimal point")
	}
	if len(digits) > 2*maxDecimal || s.precision > 0 && len(digits) > s.precision {
		return nil, errors.New("too many digits")
	}
	n, _ := new(big.Int).SetString("0"+digits, 10)
	if minus {
		n.Neg(n)
	}
	return complement(n, s)
}

// complement encodes n in two's complement.
func complement(n *big.Int, s *Schema) ([]byte, error) {
	bits := n.BitLen()
	if n.Sign() < 0 {
		bits = new(big.Int).Not(n).BitLen()
	}
	size := bits/8 + 1
	if s.kind == kindFixed {
		if size > s.size {
			return nil, fmt.Errorf("the value does not fit in %d bytes", s.size)
		}
		size = s.size
	}
	if n.Sign() < 0 {
		n = new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	}
	return n.FillBytes(make([]byte, size)), nil
}
