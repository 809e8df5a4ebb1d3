//go:build !linux

package diskspace

import "os"

func createUnnamed(dir string) (*os.File, error) { return createAndUnlink(dir) }

func syncData(f *os.File) error { return f.Sync() }
