package configfile

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"kvorum/config"
	"kvorum/internal/bounded/readall"
)

// secretsDir is the directory in which the Apache Kafka container image expects mounted keystores and truststores.
const secretsDir = "/etc/kafka/secrets"

// imageStores lists the environment variables with which that image names files in secretsDir, and the config that its scripts set to each file's
// path or to the password in the file.
var imageStores = []struct {
	variable, key string
	password      bool
}{
	{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location", false},
	{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password", true},
	{"KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password", true},
	{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location", false},
	{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password", true},
}

// withStores adds a variable for each of those configs to the process environment in variables, unless the config is already set there. As in the
// image's scripts, the files are needed only if the node advertises a TLS listener. The error lists every file that is missing from dir
// (config.NodeErrors).
func withStores(variables []string, dir string) ([]string, error) {
	value := func(name string) string {
		for _, v := range variables {
			if n, text, _ := strings.Cut(v, "="); n == name {
				return strings.TrimSpace(text)
			}
		}
		return ""
	}
	if !strings.Contains(value("KAFKA_ADVERTISED_LISTENERS"), "SSL://") {
		return variables, nil
	}
	var errs []error
	for _, s := range imageStores {
		file, sets := value(s.variable), config.Variable(s.key)
		if file == "" || value(sets) != "" {
			continue
		}
		text := filepath.Join(dir, file)
		content, err := readall.File(text)
		if err != nil {
			errs = append(errs, &config.NodeError{From: s.variable, Err: fmt.Errorf("%w: mount the directory that contains the file, or set %s", err, sets)})
			continue
		}
		if s.password {
			text = strings.TrimRight(string(content), "\r\n")
		}
		variables = append(variables, sets+"="+text)
	}
	return variables, errors.Join(errs...)
}
