package internal_test

import (
	"testing"

	"kvorum/internal/printable"
)

func TestEscapeChangesOnlyUnsafeText(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "",
		`büro 注文 "a" CN=b\,c �`: `büro 注文 "a" CN=b\,c �`,
		"b\xfcro":               `b\xfcro`,
		"\x1b[2Ja\r\nb\t\x7f":   `\x1b[2Ja\r\nb\t\x7f`,
		"\u009b\u202e\u2028z":   `\u009b\u202e\u2028z`,
	} {
		if got := printable.Escape(text); got != want || printable.Escape(got) != got {
			t.Errorf("Escape(%q) = %q, want %q, which must not change again", text, got, want)
		}
	}
}
