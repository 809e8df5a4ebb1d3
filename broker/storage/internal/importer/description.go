package importer

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage/internal/manifest"
)

// The files in which earlier releases describe a retained log and a stray.
const (
	retainedName = "kvorum-deleted"
	strayName    = "kvorum-stray"
)

// CorruptDescription stands for a corrupt file. It is not JSON, so its readers fail as they would on that file.
const CorruptDescription = "corrupt"

// convertDescription converts the file that describes the directory under its current name, unless this release has described it since.
func convertDescription(s Source, m *manifest.Manifest) error {
	dir, file := s.FS.PathBase(s.Dir), ""
	switch {
	case strings.HasSuffix(dir, "-delete"):
		file = retainedName
	case strings.HasSuffix(dir, "-stray"):
		file = strayName
	}
	if !slices.Contains(s.Names, file) || m.Description(dir) != "" {
		return nil
	}
	text, err := read(s.FS, s.Dir, file)
	if err != nil || text == "" { // A power loss can leave an empty file.
		return err
	}
	var line bytes.Buffer
	var described struct {
		// Name is missing in the earliest files. With another name, the file is left from an earlier deletion.
		Name string `json:"name"`
	}
	switch {
	case textsum.Unmarshal([]byte(text), &described) != nil || json.Compact(&line, []byte(text)) != nil:
		m.SetDescription(dir, CorruptDescription)
	case described.Name == "" || described.Name == dir:
		m.SetDescription(dir, line.String())
	}
	return nil
}
