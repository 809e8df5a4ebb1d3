package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"

	"kvorum/admin/internal/localdir"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/verify"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/batch"
)

// Verification is the result of Verify.
type Verification struct {
	Partitions int64 `json:"partitions"`
	Segments   int64 `json:"segments"`
	Batches    int64 `json:"batches"`
	Records    int64 `json:"records"`
	Bytes      int64 `json:"bytes"`
	// Running reports whether a broker has the directory open. If so, the indexes and the last batch of each active segment are not checked, because
	// they are being written.
	Running  bool          `json:"running"`
	Findings []FileFinding `json:"findings"`
}

// FileFinding is a problem in a file.
type FileFinding struct {
	File     string `json:"file"`
	Position int64  `json:"position"`
	Offset   int64  `json:"offset"` // -1 if unknown
	Problem  string `json:"problem"`
}

// maxFileFindings limits the number of findings for a badly corrupted directory.
const maxFileFindings = 10_000

// Verify checks every file of a log directory, or of one partition directory. It writes nothing. done is called after each
// partition with the result so far and the total number of partitions.
func Verify(ctx context.Context, dir string, done func(v *Verification, of int)) (*Verification, error) {
	partitions, err := partitionDirs(dir)
	if err != nil {
		return nil, err
	}
	logDir := filepath.Clean(dir)
	if len(partitions) > 0 {
		logDir = partitions[0].logDir()
	} else if _, err := vfs.Default.Stat(filepath.Join(dir, nodedir.MetaFile)); err != nil { // A separate metadata.log.dir has files of the broker too.
		return nil, fmt.Errorf("%s contains no partitions: specify a log directory or one of its TOPIC-PARTITION directories", dir)
	}
	v := &Verification{Findings: []FileFinding{}, Running: localdir.CheckStopped(logDir) != nil}
	v.checkReplayed(logDir)
	files, err := verify.OpenLogDir(vfs.Default, logDir)
	if err != nil {
		return nil, err
	}
	if filepath.Clean(dir) == logDir {
		if err := errors.Join(v.checkDirectory(files, logDir), v.checkOwnedFiles(ctx, logDir)); err != nil {
			return nil, err
		}
	}
	ids := logdirs.TopicIDsIn(vfs.Default, logDir)
	verifyPartition, err := partitionVerifier(files, logDir)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		report, err := verifyPartition(p.path, p.partition)
		if err != nil {
			return nil, err
		}
		v.Partitions++
		v.Segments += report.Segments
		v.Batches += report.Batches
		v.Records += report.Records
		v.Bytes += report.Bytes
		for _, f := range report.Findings {
			if filepath.Base(f.File) == checkpoint.PartitionMetadata && ids.Restorable(p.partition) {
				continue // This is the expected state of a new log after a power loss.
			}
			if len(v.Findings) < maxFileFindings && !(v.Running && beingWritten(p.path, f)) {
				v.Findings = append(v.Findings, FileFinding{f.File, f.Position, int64(f.Offset), f.Err.Error()})
			}
		}
		done(v, len(partitions))
	}
	return v, nil
}

// partitionVerifier returns the check for the partitions of a log directory, which depends on whether the broker shut down cleanly.
func partitionVerifier(files *verify.LogDir, logDir string) (func(string, kafka.TopicPartition) (verify.Report, error), error) {
	_, clean, err := checkpoint.ReadCleanShutdown(vfs.Default, logDir)
	if err != nil || clean {
		return func(path string, _ kafka.TopicPartition) (verify.Report, error) {
			return files.Partition(path, math.MaxInt64)
		}, err
	}
	points, err := checkpoint.ReadOffsets(vfs.Default, filepath.Join(logDir, checkpoint.RecoveryPoint))
	if err != nil && !errors.Is(err, checkpoint.ErrCorrupt) { // checkDirectory reports a corrupt checkpoint.
		return nil, err
	}
	return func(path string, p kafka.TopicPartition) (verify.Report, error) {
		return files.Partition(path, points[p])
	}, nil
}

// checkDirectory checks the files that belong to a log directory itself.
func (v *Verification) checkDirectory(files *verify.LogDir, dir string) error {
	findings, err := files.Files()
	for _, f := range findings {
		v.Findings = append(v.Findings, FileFinding{f.File, f.Position, int64(f.Offset), f.Err.Error()})
	}
	if _, err := nodedir.ReadMeta(dir); err != nil && !errors.Is(err, nodedir.ErrNotFormatted) {
		v.Findings = append(v.Findings, FileFinding{filepath.Join(dir, nodedir.MetaFile), 0, -1, err.Error()})
	}
	return err
}

// beingWritten reports whether a finding concerns data that a running broker may still be writing: an index of the last segment, or the end of its
// last batch.
func beingWritten(dir string, f verify.Defect) bool {
	segments, err := filepath.Glob(filepath.Join(dir, "*.log")) // sorted by name
	if err != nil || len(segments) == 0 {
		return false
	}
	last := segments[len(segments)-1]
	if f.File == last {
		return errors.Is(f.Err, batch.ErrShort)
	}
	base, _ := strings.CutSuffix(last, ".log")
	return strings.HasPrefix(f.File, base+".")
}
