//go:build processes

package upgrade

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// An archive has the directories of one cluster twice: after a crash, and after a restart and a clean shutdown.
const crashed, stopped = "crash", "clean-shutdown"

// initialRoles are the roles of the nodes with which a stored cluster is formatted.
var initialRoles = []string{controllerRole, controllerRole, controllerRole, brokerRole, brokerRole}

func archiveOf(release string) string { return filepath.Join("testdata", release+".tar.zst") }

// TestStoredDirectoriesOpenIntact starts this version on the directories that each release has written. Every state must be intact, and the cluster must
// become healthy without a repair.
func TestStoredDirectoriesOpenIntact(t *testing.T) {
	binary := cluster.Binary(t)
	if !slices.Contains(storedReleases, cluster.LastVersion) {
		t.Errorf("release %s has no stored directories; see TestRecordDirectories", cluster.LastVersion)
	}
	for _, release := range storedReleases {
		for _, stop := range []string{crashed, stopped} {
			t.Run(release+"/"+stop, func(t *testing.T) {
				t.Parallel()
				s := newStoredCluster(t, binary, release)
				s.extract(stop)
				s.add(initialRoles...)
				if s.since(secondRelease) {
					s.add(combinedRole)
				}
				s.start()
				for _, state := range states {
					if s.since(state.since) {
						state.check(s)
					}
				}
				s.succeed("kvorum cluster scrub")
				s.AwaitHealthy(s.ctx)
				s.stop()
				// A node rebuilds a file that it cannot read, or copies the data from another node, which would hide an incompatible change.
				if out, err := s.Run(s.ctx, "grep -E '(WARN|ERROR).*(corrupt|checksum|unreadable|invalid|cannot read)' node-*/server.log"); err == nil {
					t.Errorf("the nodes have rejected stored data:\n%s", out)
				}
				for _, b := range s.Brokers[:2] { // Every partition has a replica on these brokers, and the third may have none.
					s.run(b, "kvorum storage verify data")
				}
			})
		}
	}
}

// TestStoredBackupsRestore restores a new cluster from the bucket that each release has written.
func TestStoredBackupsRestore(t *testing.T) {
	binary := cluster.Binary(t)
	for _, release := range storedReleases[slices.Index(storedReleases, v090):] {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s := newStoredCluster(t, binary, release)
			s.extract(stopped)
			s.Must(s.ctx, "rm -r node-*")
			source := s.bucketURL(s.prefix)
			s.prefix = "restored"
			s.add(combinedRole)
			s.format()
			s.run(s.Nodes[0], "kvorum cluster restore --config server.properties --broker-ids 1 --from "+source)
			s.start()
			s.expectCommitted("tiered", offsetRange(0, segmentRecords))
			s.expectCommitted("compacted", offsetRange(segmentRecords-1, 15))
			s.expectOffset(group, "orders", 0) // The topic is restored empty, and an offset never exceeds the recovery point.
			s.Await(s.ctx, "kvorum guardrail list", "protected")
		})
	}
}

// TestRecordDirectories writes the archive of the release that KVORUM_RECORD names, which must be in storedReleases. It needs Linux. Run it on the commit of
// the release, or set KVORUM_BINARY to the release's binary.
func TestRecordDirectories(t *testing.T) {
	testtier.Manual(t, "KVORUM_RECORD")
	s := newStoredCluster(t, cluster.Binary(t), os.Getenv("KVORUM_RECORD"))
	if !slices.Contains(storedReleases, s.release) {
		t.Fatalf("add %s to storedReleases first", s.release)
	}
	// The Raft files contain the host name and their own path, so each node gets neutral ones in its own namespaces.
	s.wrap = []string{"unshare", "--map-root-user", "--uts", "--mount", "sh", "-c", `hostname recorded && mount --bind . /srv && cd /srv && exec "$@"`, "sh"}
	s.add(initialRoles...)
	s.format()
	s.start()
	for _, state := range states {
		if s.since(state.since) {
			state.write(s)
		}
	}
	tree := t.TempDir()
	keep := func(stop string) {
		s.Must(s.ctx, fmt.Sprintf("mkdir -p bucket %[1]s && cp -r --parents node-*/data bucket %[1]s", filepath.Join(tree, stop)))
	}
	if s.since(v090) {
		s.cutPower()
	} else {
		cluster.Kill(s.Nodes...)
	}
	keep(crashed)
	s.start()
	checkFlushed(s)
	cluster.AwaitISR(s.ctx, t, s.Admin(), flushedTopic, 2)
	s.stop()
	keep(stopped)
	if out, err := s.Run(s.ctx, "grep -rlF "+s.Dir+" "+tree); err == nil {
		t.Fatalf("these files contain a path of this machine:\n%s", out)
	}
	s.NoError(writeArchive(archiveOf(s.release), os.DirFS(tree)))
}

// writeArchive omits the owners and the times of the files.
func writeArchive(path string, tree fs.FS) error {
	var archive bytes.Buffer
	compressed, err := zstd.NewWriter(&archive, zstd.WithEncoderLevel(zstd.SpeedBetterCompression), zstd.WithWindowSize(64<<20))
	if err != nil {
		return err
	}
	files := tar.NewWriter(compressed)
	err = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return files.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o755})
		}
		content, err := fs.ReadFile(tree, name)
		if err = errors.Join(err, files.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(content))})); err == nil {
			_, err = files.Write(content)
		}
		return err
	})
	if err := errors.Join(err, files.Close(), compressed.Close()); err != nil {
		return err
	}
	return os.WriteFile(path, archive.Bytes(), 0o644)
}

// extract unpacks one of the two copies in the release's archive into the cluster's directory.
func (s *storedCluster) extract(stop string) {
	s.t.Helper()
	archive, err := os.ReadFile(archiveOf(s.release))
	s.NoError(err)
	files, err := zstd.NewReader(bytes.NewReader(archive))
	s.NoError(err)
	defer files.Close()
	cmd := exec.CommandContext(s.ctx, "tar", "-x", "-m", "-f", "-", "-C", s.Dir, "--strip-components", "1", stop)
	cmd.Stdin = files
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("extract %s: %v\n%s", archiveOf(s.release), err, out)
	}
}
