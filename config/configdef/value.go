package configdef

import (
	"math"
	"strconv"
	"strings"
)

// Type is the type of a config value. The numbers match DescribeConfigs (KIP-569).
type Type int8

// The types of Apache Kafka's ConfigDef.
const (
	Unknown Type = iota
	Boolean
	String
	Int
	Short
	Long
	Double
	List
	Class
	Password
)

var typeNames = [...]string{"UNKNOWN", "BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST", "CLASS", "PASSWORD"}

// String returns Apache Kafka's name for the type.
func (t Type) String() string { return typeNames[t] }

// Value is a parsed config value. Type determines which field holds it.
type Value struct {
	Type Type
	Bool bool
	Int  int64 // Int, Short and Long
	Real float64
	Text string // String, Class and Password
	List []string
}

// String formats v the way Apache Kafka does (ConfigDef.convertToString).
func (v Value) String() string {
	switch v.Type {
	case Boolean:
		return strconv.FormatBool(v.Bool)
	case Int, Short, Long:
		return strconv.FormatInt(v.Int, 10)
	case Double:
		return javaDouble(v.Real)
	case List:
		return strings.Join(v.List, ",")
	default:
		return v.Text
	}
}

// IsJavaSpace reports whether Java's String.trim removes r.
func IsJavaSpace(r rune) bool { return r <= ' ' }

// Parse parses text as a value of the named config, and checks it with valid unless that is nil.
func Parse(name string, t Type, valid Validator, text string) (Value, error) {
	v, err := ParseType(name, t, text)
	if err != nil {
		return Value{}, err
	}
	if _, ok := valid.(ValidList); ok {
		v.List = WithoutDuplicates(v.List)
	}
	if valid != nil {
		if err := valid.Check(name, v); err != nil {
			return Value{}, err
		}
	}
	return v, nil
}

// ParseType parses text like Apache Kafka's ConfigDef.parseType, except that it accepts only the ASCII digits 0 to 9.
func ParseType(name string, t Type, text string) (Value, error) {
	v := Value{Type: t}
	trimmed := strings.TrimFunc(text, IsJavaSpace)
	switch t {
	case Boolean:
		v.Bool = strings.EqualFold(trimmed, "true")
		if !v.Bool && !strings.EqualFold(trimmed, "false") {
			return v, InvalidValue(name, text, "Expected value to be either true or false")
		}
	case Int, Short, Long:
		n, err := strconv.ParseInt(trimmed, 10, bits(t))
		if err != nil {
			return v, InvalidValue(name, text, "Not a number of type "+t.String())
		}
		v.Int = n
	case Double:
		d, ok := parseJavaDouble(trimmed)
		if !ok {
			return v, InvalidValue(name, text, "Not a number of type DOUBLE")
		}
		v.Real = d
	case List:
		v.List = SplitList(trimmed)
	default:
		v.Text = trimmed
	}
	return v, nil
}

func bits(t Type) int {
	switch t {
	case Short:
		return 16
	case Int:
		return 32
	default:
		return 64
	}
}

// SplitList splits at commas and trims white space from each entry. An empty string yields an empty list. Otherwise empty entries are preserved.
func SplitList(trimmed string) []string {
	if trimmed == "" {
		return nil
	}
	parts := strings.Split(trimmed, ",")
	for i, part := range parts {
		parts[i] = strings.Trim(part, " \t\n\v\f\r")
	}
	return parts
}

// parseJavaDouble accepts the same forms as Java's Double.parseDouble: a d or f suffix, hexadecimal notation, and case-sensitive NaN and Infinity. It
// rejects underscores.
func parseJavaDouble(s string) (float64, bool) {
	unsigned := strings.TrimLeft(s, "+-")
	if len(s)-len(unsigned) > 1 {
		return 0, false
	}
	switch unsigned {
	case "NaN":
		return math.NaN(), true
	case "Infinity":
		return math.Inf(1 - 2*strings.Count(s, "-")), true
	}
	hexadecimal := strings.HasPrefix(unsigned, "0x") || strings.HasPrefix(unsigned, "0X")
	if n := len(s); n > 1 && strings.ContainsRune("dDfF", rune(s[n-1])) {
		if hexadecimal && !strings.ContainsAny(s, "pP") {
			return 0, false
		}
		s = s[:n-1]
	}
	if strings.ContainsRune(s, '_') || !startsNumber(strings.TrimLeft(s, "+-")) {
		return 0, false
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil && !math.IsInf(f, 0) { // Java parses an overflow as infinity
		return 0, false
	}
	return f, true
}

// startsNumber reports whether s starts with a digit or a dot, which excludes Go's "inf", "nan" and "infinity".
func startsNumber(s string) bool {
	return s != "" && (s[0] == '.' || '0' <= s[0] && s[0] <= '9')
}

// javaDouble formats f like Java's Double.toString.
func javaDouble(f float64) string {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	if a := math.Abs(f); a != 0 && (a < 1e-3 || a >= 1e7) {
		mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'E', -1, 64), "E")
		if !strings.ContainsRune(mantissa, '.') {
			mantissa += ".0"
		}
		n, _ := strconv.Atoi(exponent) // FormatFloat's output is always valid
		return mantissa + "E" + strconv.Itoa(n)
	}
	s := strconv.FormatFloat(f, 'f', -1, 64)
	if !strings.ContainsRune(s, '.') {
		s += ".0"
	}
	return s
}
