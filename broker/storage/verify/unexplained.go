package verify

import (
	"errors"
	"slices"
	"strings"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
)

// unexplained reports the files that have kvorum's prefix, but that neither this release nor its importer uses. A directory with the prefix belongs to a topic.
func (v *verifier) unexplained(names []string) {
	for _, name := range names {
		obsolete := importer.Obsolete(name) || importer.ObsoleteInLogDir(name) || importer.ObsoleteInMetadataDir(name)
		if !strings.HasPrefix(name, "kvorum-") || obsolete || slices.Contains(importer.WALMarks, name) || sidecar.Find(name) != nil {
			continue
		}
		if info, err := v.fs.Stat(v.fs.PathJoin(v.dir, name)); err == nil && !info.IsDir() {
			v.found(name, 0, kafka.NoOffset, errors.New("unknown file: use the release that wrote it, or move it out of the directory"))
		}
	}
}
