package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
)

// debianConfig is the nfpm configuration, which maps each file to its destination.
//
//go:embed files/nfpm.yaml
var debianConfig []byte

// writeDebian writes the Debian package to a directory, using Debian's file naming convention.
func (b *builder) writeDebian(to string, p *program, shared []file) error {
	work, err := os.MkdirTemp("", "kvorum-debian-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	for _, f := range append(shared, file{"server.properties", configure("/var/lib/kvorum/data")}) {
		path := filepath.Join(work, f.name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, f.data, 0o644); err != nil {
			return err
		}
		// nfpm copies the modification times of a directory tree, and the package must be reproducible.
		if err := os.Chtimes(path, p.time, p.time); err != nil {
			return err
		}
	}
	own := filepath.Join(b.root, "deploy", "packaging", "files")
	variables := map[string]string{"VERSION": p.version, "ARCH": p.arch, "PROGRAM": p.path, "SHARED": work, "FILES": own}
	config, err := nfpm.ParseWithEnvMapping(bytes.NewReader(debianConfig), func(name string) string { return variables[name] })
	if err != nil {
		return fmt.Errorf("files/nfpm.yaml: %w", err)
	}
	info, err := config.Get("deb")
	if err != nil {
		return err
	}
	info.MTime = p.time
	info.Scripts = nfpm.Scripts{
		PostInstall: filepath.Join(own, "postinst"), PreRemove: filepath.Join(own, "prerm"), PostRemove: filepath.Join(own, "postrm"),
	}
	info = nfpm.WithDefaults(info)
	if err := nfpm.Validate(info); err != nil {
		return err
	}
	path := filepath.Join(to, deb.Default.ConventionalFileName(info))
	return writeFile(path, func(w io.Writer) error { return deb.Default.Package(info, w) })
}
