package logdirs

import (
	"encoding/json"
	"fmt"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/editlog"
	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// A retained log or a stray has a description in its manifest, which applies only while the directory has a certain name. The broker writes it before the
// rename, and never has to remove it, because those names are unique.

// closedLog is the directory of a log that is not open.
type closedLog struct {
	fs   vfs.FS
	path string
	// flushed is true if the log must have a manifest, unless it is foreign and so awaits its import.
	flushed, foreign bool
	// expected is what the journal knows about the manifest. It is set only for a retained log, which would be deleted without a manifest.
	expected editlog.Position
}

// closed returns the directory of a log that has been closed or was never opened. e.mu must be held.
func (env *environment) closed(e *logEntry) closedLog {
	flushed := e.clean || e.recovery > 0
	if l := e.log.Load(); l != nil {
		flushed = l.RecoveryPoint() > 0
	}
	return closedLog{fs: env.o.FS, path: env.o.FS.PathJoin(e.parent.Path, e.name), flushed: flushed, foreign: e.foreign}
}

// removed returns the directory of a retained log or a stray. Its first description has given it a manifest.
func (env *environment) removed(parent *directory, name string) closedLog {
	return closedLog{fs: env.o.FS, path: env.o.FS.PathJoin(parent.Path, name), flushed: true}
}

func (c closedLog) manifest() (*manifest.Manifest, error) {
	names, err := c.fs.List(c.path)
	if err != nil {
		return nil, err
	}
	return importer.Load(importer.Source{
		FS: c.fs, Dir: c.path, Names: names, NewID: newManifestID(), Flushed: c.flushed,
		Expected: storage.ManifestExpectation{Position: c.expected, FirstSegment: kafka.NoOffset, Required: !c.foreign},
	})
}

// describe sets the description for a name that the directory has or is about to get. It survives a power loss only if sync is true.
func (c closedLog) describe(name string, content any, sync bool) error {
	text, err := json.Marshal(content)
	if err != nil {
		return err
	}
	m, err := c.manifest()
	if err != nil {
		return err
	}
	m.KeepDescription(c.fs.PathBase(c.path))
	m.SetDescription(name, string(text))
	if !sync {
		return m.Save()
	}
	// The description may vouch for new files, and a killed process may have replaced the manifest or written the same edit.
	if err := vfs.SyncDir(c.fs, c.path); err != nil {
		return err
	}
	m.RequireSync()
	return m.Sync()
}

// readDescription decodes the description of the directory, and changes nothing if it has none. It returns an error if that is unknown.
func (c closedLog) readDescription(into any) error {
	m, err := c.manifest()
	if err != nil {
		return err
	}
	if text := m.Description(c.fs.PathBase(c.path)); text != "" {
		return jsondoc.Decode([]byte(text), into)
	}
	if m.IsLost() && m.Last().Sequence == 0 { // A stored origin comes with intact entries.
		return fmt.Errorf("the manifest in %s is missing, corrupt or outdated", c.path)
	}
	return nil
}
