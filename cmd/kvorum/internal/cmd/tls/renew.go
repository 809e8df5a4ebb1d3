package tls

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"kvorum/internal/bounded/readall"
	"kvorum/security/authority"
)

func renewCommand() *cobra.Command {
	var f tlsFlags
	cmd := &cobra.Command{
		Use: "renew DIRECTORY...", Short: "Renew the certificates of nodes and clients", Args: cobra.MinimumNArgs(1),
		Long: "Renew the certificates in directories that `kvorum tls issue` created. Each certificate keeps its\n" +
			"names and gets a new key and expiry date, in the same file.\n\n" +
			"Copy the renewed file over the old one on its machine. Listeners and the controllers' Raft port\n" +
			"reload it automatically, without a restart. The old certificate remains valid until it expires.",
		Example: "  kvorum tls renew node-1\n  kvorum tls renew node-1 node-2 node-3 client-orders --days 90",
		RunE: func(cmd *cobra.Command, directories []string) error {
			files, err := f.renew(directories, time.Now())
			if err != nil {
				return err
			}
			if f.dryRun {
				return f.show(cmd, files)
			}
			for _, file := range files {
				if err := replace(file); err != nil {
					return err
				}
			}
			return f.show(cmd, files)
		},
	}
	f.add(cmd, 365)
	return cmd
}

// renew reissues all key pairs in the directories.
func (f *tlsFlags) renew(directories []string, now time.Time) ([]File, error) {
	life, err := f.life()
	if err != nil {
		return nil, err
	}
	var files []File
	for _, dir := range directories {
		found := len(files)
		for _, kind := range []pairKind{listenerPair, raftPair, clientPair} {
			content, err := readall.File(filepath.Join(dir, kind.file))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, err
			}
			created, err := f.next(kind, content, dir, now, life)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", filepath.Join(dir, kind.file), err)
			}
			files = append(files, created)
		}
		if len(files) == found {
			return nil, fmt.Errorf("%s contains no certificate created by `kvorum tls issue`", dir)
		}
	}
	return files, nil
}

// next returns the renewed version of a key pair.
func (f *tlsFlags) next(kind pairKind, content []byte, dir string, now time.Time, life time.Duration) (none File, _ error) {
	earlier, err := authority.Read(content, content)
	if err != nil {
		return none, err
	}
	by, err := readAuthority(f.dir, kind.authority)
	if err != nil {
		return none, err
	}
	pair, err := by.Renew(earlier.Certificate, now, life)
	if err != nil {
		return none, err
	}
	return kind.fileOf(pair, dir, "the old file's location")
}

// replace replaces a file atomically, so that a reader never sees a partial file.
func replace(file File) error {
	next := file.File + ".new"
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err // left by an earlier attempt, and possibly readable by other users
	}
	if err := os.WriteFile(next, file.Content, file.mode); err != nil {
		return err
	}
	return os.Rename(next, file.File)
}
