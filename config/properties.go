package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxPropertiesBytes limits the size of a properties file. Apache Kafka's sample files are about 8 KiB, so a file larger than this is almost
// certainly the wrong file.
const maxPropertiesBytes = 1 << 20

// Property is one logical line of a properties file, including its continuation lines.
type Property struct {
	Name, Value string
	Line        int // 1-based number of the first line
	Last        int // number of the last line; differs from Line only for a continued value
	// Earlier holds the first and last line of each earlier definition of the same name, in file order. As in Java, the last definition wins.
	Earlier [][2]int
	// From is the environment variable or flag that set the property if it is not from the file. Line is 0 in that case.
	From string
}

// Properties is a list of properties in file order. Names are unique.
type Properties []Property

// Get returns the value of name.
func (p Properties) Get(name string) (string, bool) {
	for _, property := range p {
		if property.Name == name {
			return property.Value, true
		}
	}
	return "", false
}

// Map returns the values by name.
func (p Properties) Map() map[string]string {
	m := make(map[string]string, len(p))
	for _, property := range p {
		m[property.Name] = property.Value
	}
	return m
}

// Parse parses a Java .properties file in UTF-8 (internal/textfile decodes other encodings). It supports comments that start with # or !, the
// separators =, : and white space, line continuation with a trailing backslash, and the escapes \t \n \r \f \uXXXX.
//
// If a name appears more than once, the last definition wins, as in Java, because scripts append to these files. Callers can use Property.Earlier to
// warn about it. Input that cannot be intentional, such as a value without a name, is an error.
func Parse(text string) (Properties, error) {
	if len(text) > maxPropertiesBytes {
		return nil, fmt.Errorf("properties file of %d bytes exceeds the limit of %d", len(text), maxPropertiesBytes)
	}
	var properties Properties
	at := make(map[string]int) // index of each name in properties
	for _, l := range logicalLines(text) {
		if !utf8.ValidString(l.text) { // comments may be in any encoding
			return nil, fmt.Errorf("line %d is not valid UTF-8; save the file as UTF-8", l.number)
		}
		name, value, err := splitProperty(l.text)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		if name == "" {
			return nil, fmt.Errorf("line %d: value without a name", l.number)
		}
		p := Property{Name: name, Value: value, Line: l.number, Last: l.last}
		if i, ok := at[name]; ok {
			old := properties[i]
			p.Earlier = append(old.Earlier, [2]int{old.Line, old.Last})
			properties[i].Name = "" // dropped below
		}
		at[name] = len(properties)
		properties = append(properties, p)
	}
	return slices.DeleteFunc(properties, func(p Property) bool { return p.Name == "" }), nil
}

// EscapeValue escapes value so that Parse and Java's Properties read it back unchanged.
func EscapeValue(value string) string {
	var b strings.Builder
	for i, r := range value {
		switch {
		case strings.ContainsRune(`\=:#!`, r) || r == ' ' && i == 0:
			b.WriteString(`\` + string(r))
		case r < ' ' || r > '~':
			for _, unit := range utf16.Encode([]rune{r}) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

type logicalLine struct {
	text         string
	number, last int
}

// logicalLines joins continued lines and drops blank lines and comments. A comment cannot be continued.
func logicalLines(text string) []logicalLine {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	var lines []logicalLine
	var open strings.Builder
	first := 0 // first line of the current logical line, or 0 if there is none
	all := strings.Split(text, "\n")
	for i, line := range all {
		line = strings.TrimLeft(line, " \t\f")
		if first == 0 {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			first = i + 1
		}
		backslashes := len(line) - len(strings.TrimRight(line, `\`))
		if backslashes%2 == 1 {
			open.WriteString(line[:len(line)-1])
			continue
		}
		open.WriteString(line)
		lines = append(lines, logicalLine{text: open.String(), number: first, last: i + 1})
		open.Reset()
		first = 0
	}
	if first != 0 { // the text ends in a continuation
		lines = append(lines, logicalLine{text: open.String(), number: first, last: len(all)})
	}
	return lines
}

// splitProperty splits a logical line at the first unescaped =, : or white space.
func splitProperty(line string) (name, value string, err error) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
		} else if strings.IndexByte("=: \t\f", line[i]) >= 0 {
			end = i
			break
		}
	}
	rest := strings.TrimLeft(line[end:], " \t\f")
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], " \t\f")
	}
	if name, err = unescape(line[:end]); err != nil {
		return "", "", err
	}
	value, err = unescape(rest)
	return name, value, err
}

func unescape(s string) (string, error) {
	if strings.IndexByte(s, '\\') < 0 {
		return s, nil
	}
	var b strings.Builder
	var units []uint16 // consecutive \u escapes, which may form surrogate pairs
	flush := func() {
		b.WriteString(string(utf16.Decode(units)))
		units = units[:0]
	}
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			flush()
			b.WriteByte(s[i])
			continue
		}
		i++
		if s[i] == 'u' {
			unit, ok := hexUnit(s[i+1:])
			if !ok {
				return "", fmt.Errorf(`\u is not followed by four hexadecimal digits`)
			}
			units = append(units, unit)
			i += 4
			continue
		}
		flush()
		if c := strings.IndexByte("tnrf", s[i]); c >= 0 {
			b.WriteByte("\t\n\r\f"[c])
		} else {
			b.WriteByte(s[i])
		}
	}
	flush()
	return b.String(), nil
}

func hexUnit(s string) (unit uint16, ok bool) {
	if len(s) < 4 {
		return 0, false
	}
	for i := range 4 {
		digit := strings.IndexByte("0123456789abcdef", s[i]|0x20)
		if digit < 0 || s[i] < '0' {
			return 0, false
		}
		unit = unit<<4 | uint16(digit)
	}
	return unit, true
}
