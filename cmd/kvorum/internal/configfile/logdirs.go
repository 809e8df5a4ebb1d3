package configfile

import (
	"errors"
	"fmt"

	"kvorum/cmd/kvorum/internal/env"
	"kvorum/config"
	"kvorum/metadatalog/nodedir"
)

// ReadNodeToFormat is ReadNode for a command that may format the node's directories. It fails if CheckLogDirs does.
func ReadNodeToFormat(vars env.Vars, path string) (*config.Node, error) {
	s, err := ReadSettings(vars, path, nil)
	if err != nil {
		return nil, err
	}
	return s.Node, s.CheckLogDirs()
}

// CheckLogDirs rejects a node that has no log.dirs, unless an earlier release or Apache Kafka has already formatted the default directory.
func (s *Settings) CheckLogDirs() error {
	if !s.Node.DefaultLogDir {
		return nil
	}
	dir := s.Node.LogDirs[0]
	if _, err := nodedir.ReadMeta(dir); !errors.Is(err, nodedir.ErrNotFormatted) {
		return nil // The caller reports any other error when it opens the directory.
	}
	remedy := "set it in " + s.File
	if s.File == "" {
		remedy = "set " + config.Variable("log.dirs")
	}
	return fmt.Errorf("log.dirs is not set: %s to a directory on a persistent disk, such as /var/lib/kafka/data; a new node does not use %s, because "+
		"the operating system deletes files there (docs/operate/runbooks.md#default-log-directory)", remedy, dir)
}
