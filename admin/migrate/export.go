package migrate

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"kvorum/internal/kafka"
	"kvorum/migration/export"
	"kvorum/migration/znode"
)

// Export writes all of Kafka's znodes to file, which must not exist. The file contains secrets and is readable only by its owner. It is fsynced when
// Export returns, and it does not exist after an error. Export does not modify ZooKeeper.
func (m *Migration) Export(ctx context.Context, file string) (_ *export.Export, err error) {
	z, err := m.openZooKeeper(ctx)
	if err != nil {
		return nil, err
	}
	defer z.Close()
	offset := func() (kafka.Offset, error) {
		n, ok, err := z.Get(ctx, znode.MigrationPath)
		if err != nil || !ok {
			return kafka.NoOffset, err
		}
		v, err := znode.DecodeMigration(n.Data)
		if err != nil {
			return kafka.NoOffset, nil // the znode is exported unchanged
		}
		return v.Offset, nil
	}
	e := &export.Export{File: file}
	if e.Offset, err = offset(); err != nil {
		return nil, err
	}
	tree, err := z.Read(ctx, m.Progress)
	if err != nil {
		return nil, err
	}
	if e.OffsetAfter, err = offset(); err != nil {
		return nil, err
	}
	e.ClusterID = znode.Decode(tree).ClusterID
	err = writeAtomically(file, func(w io.Writer) error { return e.Write(w, tree) })
	if errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("%s already exists: choose another file name, or move the file away", file)
	}
	if err != nil {
		return nil, fmt.Errorf("export ZooKeeper to %s: %w", file, err)
	}
	return e, nil
}

// writeAtomically atomically creates an fsynced file that only its owner can read. A crash leaves at most a temporary file with another name.
func writeAtomically(file string, write func(io.Writer) error) error {
	if _, err := os.Lstat(file); err == nil {
		return os.ErrExist
	}
	out, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name())
	w := bufio.NewWriterSize(out, 1<<20)
	if err := errors.Join(write(w), w.Flush(), out.Sync(), out.Close()); err != nil {
		return err
	}
	err = os.Link(out.Name(), file) // unlike a rename, never overwrites a file created concurrently
	if err != nil && !errors.Is(err, os.ErrExist) {
		err = os.Rename(out.Name(), file) // the file system does not support hard links
	}
	return err
}

// ReadZooKeeperExport reads a file written by Migration.Export into memory. If the file is truncated or modified, the error includes the line number.
func ReadZooKeeperExport(file string) (*export.Export, *znode.Tree, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close() // opened read-only
	e, tree, err := export.Read(f)
	if err != nil {
		return nil, nil, fmt.Errorf("read ZooKeeper export %s: %w", file, err)
	}
	e.File = file
	return e, tree, nil
}
