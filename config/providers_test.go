package config

import (
	"errors"
	"strings"
	"testing"
)

func TestFill(t *testing.T) {
	lookups := map[string]Provider{
		FileProvider: func(path, key string) (string, error) {
			if path != "/run/secrets" {
				return "", errors.New("file not found")
			}
			return "<" + key + ">", nil
		},
		EnvironmentProvider: func(path, key string) (string, error) { return "[" + path + key + "]", nil },
	}
	const named = "config.providers=f, e\nconfig.providers.f.class=" + FileProvider + "\nconfig.providers.e.class=" + EnvironmentProvider + "\n"
	for text, want := range map[string]string{
		named + "a=${f:/run/secrets:k}":              "<k>",
		named + "a=x ${f:/run/secrets:k:l} ${e:V} y": "x <k:l> [V] y",
		named + "a=${g:/run/secrets:k}":              "${g:/run/secrets:k}",
		named + "a=$1 ${V} {f:k}":                    "$1 ${V} {f:k}",
		"a=${f:/run/secrets:k}":                      "${f:/run/secrets:k}",
		named + "a=${f:/gone:k}":                     "line 4: a: ${f:/gone:k}: file not found",
	} {
		p, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		filled, _, err := p.Resolve(func(class string, _ map[string]string) (Provider, error) { return lookups[class], nil })
		got, _ := filled.Get("a")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
		if old, _ := p.Get("a"); !strings.HasSuffix(text, old) {
			t.Errorf("Resolve modified the original value %q", old)
		}
	}
	mustNode(t, both+named)
	for lines, want := range map[string]string{
		"config.providers=f": "provider f has no class; set config.providers.f.class",
		named + "config.providers.f.param.allowed.path=/run":  "unknown provider config",
		named + "config.providers.g.param.allowed.paths=/run": "restricts no provider",
	} {
		if _, err := parseNode(t, both+lines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", lines, err, want)
		}
	}
}
