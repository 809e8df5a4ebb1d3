package security_test

import (
	"bufio"
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"kvorum/security/principal"
)

// TestNamesMatchJava compares subjects and mapped names with results recorded from Java and Apache Kafka (see testdata/principal/README.md).
func TestNamesMatchJava(t *testing.T) {
	file, err := os.Open("testdata/principal/apache-names.tsv")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	subjects := 0
	for lines := bufio.NewScanner(file); lines.Scan(); {
		f := strings.Split(lines.Text(), "\t")
		switch f[0] {
		case "subject": // DER, name
			subjects++
			raw, err := base64.StdEncoding.DecodeString(f[1])
			if err != nil {
				t.Fatal(err)
			}
			if got, err := principal.Subject(raw); err != nil || got != unquote(t, f[2]) {
				t.Errorf("subject %s: got %q (%v), Java has %q", f[1], got, err, unquote(t, f[2]))
			}
		case "rule": // rules, name, result
			rules, err := principal.ParseRules(unquote(t, f[1]))
			want := unquote(t, f[3])
			if err != nil {
				if want != "!invalid" {
					t.Errorf("rules %s were rejected: %v", f[1], err)
				}
				continue
			}
			got, ok := rules.Name(unquote(t, f[2]))
			if !ok {
				got = "!none"
			}
			if got != want {
				t.Errorf("rules %s: got %q for %s, Apache Kafka has %q", f[1], got, f[2], want)
			}
		}
	}
	if subjects < 20 {
		t.Errorf("compared %d subjects, want at least 20", subjects)
	}
}

// unquote decodes a field. Fields are base64 so that they can contain tabs and newlines.
func unquote(t *testing.T, field string) string {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(field)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestIncompletePatterns checks that incomplete patterns are rejected, even if Go would compile them on their own.
func TestIncompletePatterns(t *testing.T) {
	for _, text := range []string{`RULE:\QCN=a/b/`, `RULE:(CN=a/b/`} {
		if rules, err := principal.ParseRules(text); err == nil {
			t.Errorf("%s was accepted as %v", text, rules)
		}
	}
}

func FuzzSubject(f *testing.F) {
	f.Add([]byte{0x30, 0})
	f.Fuzz(func(t *testing.T, raw []byte) { _, _ = principal.Subject(raw) })
}

func FuzzRules(f *testing.F) {
	f.Add("RULE:^CN=(.*?),OU=([a-z]+).*$/$1@$2/L,DEFAULT", "CN=a,OU=b")
	f.Fuzz(func(t *testing.T, text, name string) {
		if rules, err := principal.ParseRules(text); err == nil {
			rules.Name(name)
		}
	})
}
