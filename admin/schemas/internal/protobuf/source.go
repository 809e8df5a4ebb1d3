package protobuf

import (
	"fmt"
	"regexp"
	"strings"
)

// nextToken matches whitespace, a comment, a string, a word or one other character. A comment or string can be unterminated.
var nextToken = regexp.MustCompile(`(?s)^(?:[\s\v\x{feff}]+|//[^\n]*|/\*.*?(?:\*/|$)|"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|\w+|.)`)

// reduceSource checks the limits of a source file, and blanks the comments, options and statements that do not affect records. Registries use their own
// parsers, and serve options that protocompile rejects. Line numbers stay the same.
func reduceSource(text string) (string, error) {
	var (
		out           strings.Builder
		depth, tokens int
		name, last    string   // the two previous tokens
		opener        string   // the first token of the part that is being blanked, if any
		outer         int      // the depth around that part
		kept          []string // the options in that part that affect records
	)
	for text != "" {
		token := nextToken.FindString(text)
		text = text[len(token):]
		blank := strings.Repeat("\n", strings.Count(token, "\n")) + strings.Repeat(" ", len(token)-1-strings.LastIndexByte(token, '\n'))
		if strings.Trim(token, " \t\r\n\f\v\ufeff") == "" || strings.HasPrefix(token, "//") || token[0] == '/' && strings.HasSuffix(token, "*/") {
			out.WriteString(blank)
			continue
		}
		if opener == "" && (token == "[" || strings.Contains(";{}", last) && startsUnusedStatement(token, text, depth)) {
			opener, outer, kept = token, depth, nil
		}
		switch token {
		case "{", "[", "<":
			depth++
		case "}", "]", ">":
			depth--
		}
		if last == "=" && (opener == "[" && depth == outer+1 && (name == "packed" || name == "json_name") ||
			opener == "option" && depth == outer && name == "map_entry") {
			kept = append(kept, name+"="+token)
			tokens += 4
		}
		name, last = last, token
		switch {
		case depth > maxNested:
			return "", fmt.Errorf("definitions are nested more than %d levels deep", maxNested)
		case tokens >= maxTokens:
			return "", fmt.Errorf("the file exceeds the limit of %d tokens", maxTokens)
		case depth < 0 || opener != "" && depth < outer:
			return "", fmt.Errorf("line %d: unexpected '%s'", 1+strings.Count(out.String(), "\n"), token)
		case opener == "":
			tokens++
			out.WriteString(token)
		case depth == outer && (token == ";" || opener == "[" || token == "}" && opener != "option"):
			if kept != nil && opener == "[" {
				blank = "[" + strings.Join(kept, ",") + "]"
			} else if kept != nil {
				blank = "option " + kept[0] + ";"
			}
			opener = ""
			fallthrough
		default:
			out.WriteString(blank)
		}
	}
	if opener != "" {
		return "", fmt.Errorf("unexpected end of the file after %q", opener)
	}
	return out.String(), nil
}

func startsUnusedStatement(token, rest string, depth int) bool {
	switch token {
	case "import", "service":
		return depth == 0
	case "option", "reserved", "extensions", "extend": // These words can also start a qualified type name, or name an enum value.
		return !strings.HasPrefix(rest, ".") && !strings.HasPrefix(strings.TrimLeft(rest, " \t\r\n"), "=")
	}
	return false
}
