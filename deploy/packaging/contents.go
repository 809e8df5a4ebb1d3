package main

import (
	"bytes"
	_ "embed"
	"io/fs"
	"os"
	"path/filepath"
)

// configuration is the server.properties of a single-node cluster.
//
//go:embed files/server.properties
var configuration []byte

// dataPlaceholder is the placeholder for the log directory in configuration.
var dataPlaceholder = []byte("@data@")

// configure returns the configuration with the given log directory.
func configure(data string) []byte {
	return bytes.ReplaceAll(configuration, dataPlaceholder, []byte(data))
}

// file is a file that is packaged alongside the binary.
type file struct {
	name string // path in the archive
	data []byte
}

// These files have their own destination in the Debian package.
const (
	completionBash = "completions/kvorum.bash"
	completionZsh  = "completions/_kvorum"
	completionFish = "completions/kvorum.fish"
	licenseFile    = "LICENSE"
	modulesFile    = "THIRD-PARTY-LICENSES"
)

// sharedFiles returns the files that accompany the binary: shell completions, alerts, a dashboard, the manual and the licenses.
func (b *builder) sharedFiles(p *program) ([]file, error) {
	var files []file
	for _, c := range [...]struct{ name, shell string }{{completionBash, "bash"}, {completionZsh, "zsh"}, {completionFish, "fish"}} {
		text, err := b.completion(c.shell)
		if err != nil {
			return nil, err
		}
		files = append(files, file{c.name, text})
	}
	for _, name := range [...]string{"alerts.yml", "dashboard.json", "prometheus.yml"} {
		text, err := os.ReadFile(filepath.Join(b.root, "deploy", "monitoring", name))
		if err != nil {
			return nil, err
		}
		files = append(files, file{"monitoring/" + name, text})
	}
	pages, err := b.manual()
	if err != nil {
		return nil, err
	}
	files = append(files, pages...)
	own, err := os.ReadFile(filepath.Join(b.root, licenseFile))
	if err != nil {
		return nil, err
	}
	others, err := b.licenses(p)
	return append(files, file{licenseFile, own}, file{modulesFile, others}), err
}

// manual returns the docs directory and the top-level pages that it links to. Alerts and error messages refer to these pages by path, and an operator
// may have no clone to look them up in.
func (b *builder) manual() ([]file, error) {
	root := os.DirFS(b.root)
	names, err := fs.Glob(root, "*.md")
	if err != nil {
		return nil, err
	}
	err = fs.WalkDir(root, "docs", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var files []file
	for _, name := range names {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return nil, err
		}
		files = append(files, file{name, text})
	}
	return files, nil
}

func (b *builder) completion(shell string) ([]byte, error) {
	if text, ok := b.texts[shell]; ok {
		return text, nil
	}
	text, err := b.output("completion", shell)
	if err != nil {
		return nil, err
	}
	if b.texts == nil {
		b.texts = map[string][]byte{}
	}
	b.texts[shell] = text
	return text, nil
}
