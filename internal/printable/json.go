package printable

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// JSON escapes the unsafe characters that JSON encoders leave in strings, such as DEL, C1 controls and bidirectional controls. The result decodes to
// the same value as text. It also suits YAML in which such characters occur only in double-quoted strings. It returns text itself if nothing changes.
func JSON(text []byte) []byte {
	var out []byte
	copied := 0
	for i := 0; i < len(text); {
		if text[i] < unicode.MaxASCII {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		// YAML parsers reject U+FFFE and U+FFFF unless they are escaped.
		if r == utf8.RuneError && size == 1 || affectsDisplay(r) || r == 0xfffe || r == 0xffff {
			out = fmt.Appendf(append(out, text[copied:i]...), `\u%04x`, r)
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return append(out, text[copied:]...)
}
