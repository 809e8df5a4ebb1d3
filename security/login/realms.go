package login

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"kvorum/config/jaas"
	"kvorum/internal/textfile"
	"kvorum/security/kerberos"
)

// systemRealms is the system-wide Kerberos configuration file.
const systemRealms = "/etc/krb5.conf"

// Realms reads krb5.conf. It uses the file named in KAFKA_OPTS, as Apache Kafka's scripts do, or else KRB5_CONFIG, or else the system file. Only the
// system file may be missing.
func Realms() (kerberos.Config, error) {
	files := cmp.Or(jaas.Option(os.Getenv("KAFKA_OPTS"), "java.security.krb5.conf"), os.Getenv("KRB5_CONFIG"))
	var text strings.Builder
	for _, file := range filepath.SplitList(cmp.Or(files, systemRealms)) {
		err := include(&text, file, 0)
		if err != nil && (files != "" || !errors.Is(err, fs.ErrNotExist)) {
			return kerberos.Config{}, fmt.Errorf("read Kerberos configuration: %w", err)
		}
	}
	return kerberos.ParseConfig(text.String()), nil
}

// maxIncludes limits the nesting depth of includes. Linux distributions use one level.
const maxIncludes = 8

// included matches the file names that includedir loads.
var included = regexp.MustCompile(`^[A-Za-z0-9_-]+$|^[^.].*\.conf$`)

// include appends the contents of file to text, and expands its include and includedir directives in place.
func include(text *strings.Builder, file string, depth int) error {
	if depth > maxIncludes {
		return fmt.Errorf("%s: includes are nested too deeply", file)
	}
	content, err := textfile.ReadProperties(file) // Comments may be in any encoding.
	if err != nil {
		return err
	}
	for line := range strings.Lines(strings.ReplaceAll(content, "\r", "\n")) {
		names := []string{}
		switch words := strings.Fields(line); {
		case len(words) == 2 && words[0] == "include":
			names = words[1:]
		case len(words) == 2 && words[0] == "includedir":
			entries, _ := os.ReadDir(words[1]) // the directory often does not exist
			for _, e := range entries {
				if included.MatchString(e.Name()) {
					names = append(names, filepath.Join(words[1], e.Name()))
				}
			}
		default:
			text.WriteString(line)
		}
		for _, name := range names {
			if err := include(text, name, depth+1); err != nil {
				return err
			}
		}
	}
	text.WriteString("\n")
	return nil
}
