package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// checksumsFile is read by `sha256sum --check`.
const checksumsFile = "SHA256SUMS"

// writeChecksums writes the checksums of all files in a directory to checksumsFile, and prints them.
func writeChecksums(dir string) error {
	files, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(dir, checksumsFile), func(to io.Writer) error {
		to = io.MultiWriter(to, os.Stdout)
		for _, f := range files {
			if f.Name() == checksumsFile {
				continue
			}
			sum, err := checksum(filepath.Join(dir, f.Name()))
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintf(to, "%x  %s\n", sum, f.Name()); err != nil {
				return err
			}
		}
		return nil
	})
}

func checksum(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return hash.Sum(nil), errors.Join(err, f.Close())
}
