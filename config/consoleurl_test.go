package config

import (
	"slices"
	"testing"
)

func TestParsePublicURL(t *testing.T) {
	for text, want := range map[string]PublicURL{
		"HTTPS://Ops.example.com:443/a/b/": {"https://ops.example.com", "Ops.example.com", "/a/b"},
		"http://[::1]:8080/":               {"http://[::1]:8080", "::1", ""},
	} {
		if got, err := ParsePublicURL(text); err != nil || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"host/kafka", "/kafka", "ftp://h", "https://u:p@h", "https://h?q", "https://h//other", "https://h/a/..", "https://h/a;b"} {
		if got, err := ParsePublicURL(text); err == nil {
			t.Errorf("%s: got %+v, want an error", text, got)
		}
	}
}

func TestParseAuthorizationParameters(t *testing.T) {
	if got, err := ParseAuthorizationParameters([]string{"resource=a=b", "resource=c d"}); err != nil || !slices.Equal(got["resource"], []string{"a=b", "c d"}) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, pair := range []string{"audience", "=x", "state=fixed", "redirect_uri=x"} {
		if _, err := ParseAuthorizationParameters([]string{pair}); err == nil {
			t.Errorf("%s was accepted", pair)
		}
	}
}
