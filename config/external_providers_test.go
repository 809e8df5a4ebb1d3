package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/config/external"
)

// maxFileBytes is the value that package external must use.
const maxFileBytes = 1 << 20

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestProvidersHonorTheirRestrictions(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/in/..v1/a", "k=inside\n")
	write(t, dir+"/in/large", strings.Repeat("x", maxFileBytes+1))
	write(t, dir+"/inner/a", "k=outside")
	write(t, dir+"/single", "k=single")
	for link, target := range map[string]string{"..data": "..v1", "a": "..data/a", "absolute": dir + "/in/a", "file": "../inner/a", "dir": dir + "/inner"} {
		if err := os.Symlink(target, dir+"/in/"+link); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("APP_A", "${e:APP}")
	t.Setenv("X_APP_A", "outside")
	declared := strings.Join([]string{"config.providers=f,d,e,typo,relative,java",
		"f.class=" + config.FileProvider, "f.param.allowed.paths=DIR/in, DIR/single", "d.class=" + config.DirectoryProvider, "d.param.allowed.paths=DIR/in",
		"e.class=" + config.EnvironmentProvider, "e.param.allowlist.pattern=APP|APP_.", "java.class=com.example.Vault",
		"typo.class=" + config.FileProvider, "typo.param.allowed.path=DIR/in", "relative.class=" + config.FileProvider, "relative.param.allowed.paths=in",
	}, "\nconfig.providers.")
	denied := "the path is outside the provider's " + config.AllowedPaths
	for text, want := range map[string]string{
		"f:DIR/in/a:k": "inside", "f:DIR/in/absolute:k": "inside", "d:DIR/in:a": "k=inside", "f:DIR/single:k": "single", "e:APP_A": "${e:APP}",
		"f:DIR/inner/a:k": denied, "f:DIR/in/../inner/a:k": denied, "f:DIR/in/file:k": denied, "f:DIR/in/dir/a:k": denied, "f:DIR/missing:k": denied,
		"d:DIR/in:file": denied, "d:DIR/in/dir:a": denied, "d:DIR/in:..": denied, "d:DIR/in:../inner/a": "a file in the directory",
		"d:DIR/in:missing": "no such file or directory", "d:DIR/in:..v1": "not a regular file", "d:DIR/in:large": "bytes",
		"e:X_APP_A": "allowlist.pattern", "e:APP_AB": "allowlist.pattern", "e:APP_Z": "is not set",
		"typo:DIR/in/a:k": "is allowed.paths", "relative:DIR/in/a:k": "not an absolute path", "java:k": config.EnvironmentProvider,
	} {
		resolved, _, err := parse(t, strings.ReplaceAll(declared+"\nv=${"+text+"}", "DIR", dir)).Resolve(external.NewProvider)
		got, _ := resolved.Get("v")
		if err != nil {
			got = err.Error()
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestEnvironmentVariablesConfigureProviders(t *testing.T) {
	e, err := config.ReadEnvironment([]string{"KAFKA_CONFIG_PROVIDERS_ENV_PARAM_ALLOWLIST_PATTERN=A"})
	if got, _ := e.Properties.Get("config.providers.env.param.allowlist.pattern"); got != "A" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
