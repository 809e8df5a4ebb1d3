// Package printable makes untrusted text safe to display. Clients choose names such as group IDs, client IDs and user names, and the protocol allows
// any bytes in them. Those names reach terminals and metric labels.
//
//kvorum:pure
package printable

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape replaces invalid UTF-8, control characters, line separators and bidirectional controls with Go escape sequences, such as \xfc, \n and
// \u202e. All other text is unchanged, including backslashes, so escaping twice has the same result as escaping once.
func Escape(s string) string {
	var out strings.Builder
	copied := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		if r == utf8.RuneError && size == 1 || affectsDisplay(r) {
			quoted := strconv.QuoteToASCII(s[i : i+size])
			out.WriteString(s[copied:i])
			out.WriteString(quoted[1 : len(quoted)-1])
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return s
	}
	return out.String() + s[copied:]
}

// affectsDisplay reports whether r can move the cursor, start a terminal command or reorder the surrounding text.
func affectsDisplay(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}
