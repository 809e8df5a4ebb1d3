package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// writeArchive writes the binary and its files to a tar.gz with a single top-level directory.
func writeArchive(path string, p *program, shared []file) error {
	binary, err := os.ReadFile(p.path)
	if err != nil {
		return err
	}
	files := append([]file{{"kvorum", binary}, {"server.properties", configure("./data")}}, shared...)
	return writeFile(path, func(to io.Writer) error {
		zipped := gzip.NewWriter(to)
		t := &tree{Writer: tar.NewWriter(zipped), time: p.time}
		dir := strings.TrimSuffix(filepath.Base(path), ".tar.gz") + "/"
		for _, f := range files {
			mode := int64(0o644)
			switch f.name {
			case "kvorum":
				mode = 0o755
			case "server.properties": // Operators add passwords to this file.
				mode = 0o600
			}
			t.add(tar.Header{Name: dir + f.name, Mode: mode}, f.data)
		}
		return errors.Join(t.err, t.Close(), zipped.Close())
	})
}

// tree writes a tar file whose entries all have the same modification time. It keeps the first error and ignores later writes.
type tree struct {
	*tar.Writer
	time time.Time
	err  error
}

// add writes one entry. A name that ends with a slash is a directory.
func (t *tree) add(h tar.Header, data []byte) {
	h.Typeflag, h.Size, h.ModTime, h.Format = tar.TypeReg, int64(len(data)), t.time, tar.FormatPAX
	if strings.HasSuffix(h.Name, "/") {
		h.Typeflag = tar.TypeDir
	}
	if t.err == nil {
		t.err = t.WriteHeader(&h)
	}
	if t.err == nil {
		_, t.err = io.Copy(t, bytes.NewReader(data))
	}
}

// writeFile creates a file and fills it by calling write.
func writeFile(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
