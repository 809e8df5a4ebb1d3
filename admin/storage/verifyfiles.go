package storage

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"kvorum/broker/incarnation"
	"kvorum/broker/remote/catalog"
	"kvorum/broker/storage/setaside"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/wal"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// maxVerifiedBytes limits the memory that a corrupt file can use.
const maxVerifiedBytes = 2 << 30

// checkOwnedFiles checks the files of a directory that only their owners can decode.
func (v *Verification) checkOwnedFiles(ctx context.Context, dir string) error {
	names, err := vfs.Default.List(dir)
	slices.Sort(names)
	for _, name := range names {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := v.checkOwnedFile(dir, name); err != nil && !errors.Is(err, fs.ErrNotExist) { // A running broker may have removed the file.
			v.Findings = append(v.Findings, FileFinding{File: filepath.Join(dir, name), Offset: -1, Problem: err.Error()})
		}
	}
	return err
}

func (v *Verification) checkOwnedFile(dir, name string) error {
	path := filepath.Join(dir, name)
	var decode func(data []byte) error
	switch sidecar.Find(name) {
	case sidecar.SetAsideRecords:
		return setaside.Verify(vfs.Default, path)
	case sidecar.WAL:
		if v.Running { // The broker reuses the files while they are read.
			return nil
		}
		_, err := wal.Replay(vfs.Default, dir, wal.ReplayOptions{DryRun: true})
		return err
	case sidecar.Incarnation:
		decode = func(data []byte) error { _, err := incarnation.Parse(data); return err }
	case sidecar.RemoteCatalog:
		number, _ := sidecar.RemoteCatalog.Cut(name)
		partition, err := strconv.ParseUint(number, 10, 31)
		if err != nil {
			return errors.New("the name does not end in a partition number, so no broker reads the file")
		}
		decode = func(data []byte) error { return catalog.VerifyCheckpoint(data, kafka.PartitionID(partition)) }
	default:
		return nil
	}
	data, err := vfs.ReadStart(vfs.Default, path, maxVerifiedBytes)
	if err != nil {
		return err
	}
	return decode(data)
}
