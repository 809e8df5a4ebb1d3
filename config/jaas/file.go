package jaas

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// File is a parsed JAAS configuration file. It maps each section to its login modules, as in
//
//	KafkaServer {
//	  org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="s";
//	};
type File map[string][]Login

// ParseFile parses the JAAS file that -Djava.security.auth.login.config names. Errors include only names from the text, never values.
func ParseFile(text string) (File, error) {
	tokens, err := split(text)
	if err != nil {
		return nil, err
	}
	file := File{}
	for tokens = braces(tokens); len(tokens) > 0; {
		if len(tokens) == 1 || !tokens[1].is('{') {
			return nil, fmt.Errorf("expected { after %s", tokens[0].name())
		}
		section, end := tokens[0].text, slices.IndexFunc(tokens, func(t token) bool { return t.is('}') })
		if end < 0 || end+1 == len(tokens) || !tokens[end+1].is(';') {
			return nil, fmt.Errorf("section %s does not end with };", tokens[0].name())
		}
		for inside := tokens[2:end]; len(inside) > 0; {
			length := 1 + slices.IndexFunc(inside, func(t token) bool { return t.is(';') })
			if length == 0 {
				return nil, fmt.Errorf("section %s: %w", tokens[0].name(), errNoSemicolon)
			}
			one, err := login(inside[:length])
			if err != nil {
				return nil, fmt.Errorf("section %s: %w", tokens[0].name(), err)
			}
			file[section], inside = append(file[section], one), inside[length:]
		}
		tokens = tokens[end+2:]
	}
	return file, nil
}

var errNoSemicolon = errors.New("missing semicolon after a login module entry")

// braces splits the braces in unquoted words into separate tokens. In a file, an unquoted value cannot contain a brace.
func braces(tokens []token) []token {
	var out []token
	for _, t := range tokens {
		for t.kind == word && t.text != "" {
			i := strings.IndexAny(t.text, "{}")
			switch {
			case i < 0:
				out, t.text = append(out, t), ""
			case i == 0:
				out, t.text = append(out, token{t.text[:1], punctuation}), t.text[1:]
			default:
				out, t.text = append(out, token{t.text[:i], word}), t.text[i:]
			}
		}
		if t.kind != word {
			out = append(out, t)
		}
	}
	return out
}

// quoting escapes the characters that are special inside quotes.
var quoting = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

// Line formats the entry in the syntax that Parse accepts. The result includes secrets.
func (l Login) Line() string {
	var b strings.Builder
	b.WriteString(l.Module + " required")
	for _, name := range slices.Sorted(maps.Keys(l.Options)) {
		value := quoting.Replace(l.Options[name])
		if tokens, _ := split(name); len(tokens) != 1 || tokens[0] != (token{name, word}) {
			name = `"` + quoting.Replace(name) + `"`
		}
		b.WriteString(" " + name + `="` + value + `"`)
	}
	return b.String() + ";"
}

// Option returns the value of the system property -Dname=value in Java options such as KAFKA_OPTS, or "" if it is not set.
func Option(options, name string) string {
	value := ""
	for option := range strings.FieldsSeq(options) {
		if v, ok := strings.CutPrefix(option, "-D"+name+"="); ok {
			value = v // the last value wins
		}
	}
	return value
}

// FileOf returns the path of the JAAS file in the Java options, or "" if there is none. Like Java, it accepts a file: URL and the == form that
// overrides all other files.
func FileOf(options string) string {
	return strings.TrimPrefix(strings.TrimPrefix(Option(options, "java.security.auth.login.config"), "="), "file:")
}
