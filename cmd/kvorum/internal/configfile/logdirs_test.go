package configfile

import (
	"path/filepath"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// Temporary directories replace the default, so that the test does not depend on the machine's /tmp/kafka-logs.
func TestOnlyAFormattedDefaultLogDirIsAccepted(t *testing.T) {
	empty, formatted := t.TempDir(), t.TempDir()
	if err := nodedir.WriteMeta(formatted, &nodedir.MetaProperties{ClusterID: kafka.UUID{1}.String(), NodeID: 1, DirectoryID: kafka.UUID{2}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file, dir string
		isDefault bool
		want      string
	}{
		{"server.properties", empty, true, "log.dirs is not set: set it in server.properties"},
		{"", filepath.Join(empty, "missing"), true, "log.dirs is not set: set KAFKA_LOG_DIRS"},
		{"server.properties", formatted, true, ""},
		{"server.properties", empty, false, ""},
	} {
		s := Settings{File: c.file, Node: &config.Node{LogDirs: []string{c.dir}, MetadataLogDir: c.dir, DefaultLogDir: c.isDefault}}
		if err := s.CheckLogDirs(); (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
