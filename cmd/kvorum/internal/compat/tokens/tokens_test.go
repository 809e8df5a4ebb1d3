package tokens

import (
	"slices"
	"strings"
	"testing"
)

// TestTokenOptions checks that invalid option combinations are rejected with the messages of the Apache Kafka tool.
func TestTokenOptions(t *testing.T) {
	for _, c := range []struct{ given, want string }{
		{"create", `Missing required argument "[max-life-time-period]"`},
		{"create max-life-time-period hmac", `Option "[create]" can't be used with option "[hmac]"`},
		{"renew hmac renew-time-period", ""},
		{"expire hmac", `Missing required argument "[expiry-time-period]"`},
		{"describe owner-principal", ""},
		{"describe hmac", `Option "[describe]" can't be used with option "[hmac]"`},
	} {
		given := strings.Fields(c.given)
		got := ""
		if err := checkTokenOptions(func(name string) bool { return slices.Contains(given, name) }); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.given, got, c.want)
		}
	}
}
