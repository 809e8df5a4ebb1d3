package peer

import (
	"path/filepath"
	"testing"

	"kvorum/internal/testkit/testinstall"
	"kvorum/internal/testkit/testtier"
)

// confluentKafka is the pip requirement for the Python package that bundles librdkafka.
const confluentKafka = "confluent-kafka==2.16.2"

// Installed returns a directory in the user's cache, which make populates on first use. See [testinstall.Cached].
func Installed(name string, tools []string, make func(dir string) error) (string, error) {
	return testinstall.Cached(name, tools, make)
}

// Install runs an installation command.
func Install(name string, args ...string) error { return testinstall.Run(name, args...) }

// Python returns the path of a Python interpreter with confluent-kafka (librdkafka) installed.
func Python(t testing.TB) string {
	t.Helper()
	dir, err := Installed(confluentKafka, []string{"python3"}, func(dir string) error {
		if err := Install("python3", "-m", "venv", dir); err != nil {
			return err
		}
		return Install(filepath.Join(dir, "bin", "pip"), "install", "-q", confluentKafka)
	})
	testtier.Needs(t, "confluent-kafka", err)
	return filepath.Join(dir, "bin", "python3")
}
