package login

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// editorEncodings converts text to the forms in which editors save it.
var editorEncodings = map[string]func(string) string{
	"UTF-8 with BOM": func(text string) string { return "\ufeff" + text },
	"CR":             strings.NewReplacer("\n", "\r").Replace,
	"CRLF":           strings.NewReplacer("\n", "\r\n").Replace,
	"Latin-1":        strings.NewReplacer("ö", "\xf6").Replace,
	"UTF-16": func(text string) string {
		encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
		return encoded
	},
}

func tempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRealmsReadsEditorEncodings(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "")
	for name, encode := range editorEncodings {
		included := tempFile(t, encode("[realms]\nA = {\nkdc = a\n}\n"))
		t.Setenv("KRB5_CONFIG", tempFile(t, encode("[libdefaults]\n# Köln\ndefault_realm = A\ninclude "+included+"\n")))
		if c, err := Realms(); err != nil || c.DefaultRealm != "A" || !slices.Equal(c.KDCs("A"), []string{"a"}) {
			t.Errorf("%s: got %+v, %v", name, c, err)
		}
	}
	t.Setenv("KRB5_CONFIG", tempFile(t, editorEncodings["UTF-16"]("[libdefaults]\n")[2:]))
	if _, err := Realms(); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("UTF-16 without a byte order mark: got %v", err)
	}
}

func TestTokenFileAllowsEditorEncodings(t *testing.T) {
	for name, encode := range editorEncodings {
		source, err := newTokenSource(map[string]string{endpointKey: "file://" + tempFile(t, encode("a.b.c\n"))}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if token, err := source.get(t.Context()); err != nil || token != "a.b.c" {
			t.Errorf("%s: got %q, %v", name, token, err)
		}
	}
}
