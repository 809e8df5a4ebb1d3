package main

import (
	"bytes"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"time"
)

// builder builds kvorum once for each platform.
type builder struct {
	root, work string
	programs   map[platform]*program
	texts      map[string][]byte // shell completion scripts, which are the same on every platform
}

// program is the kvorum binary for one platform.
type program struct {
	platform
	path    string
	version string    // as printed by `kvorum version`
	time    time.Time // the commit time, used for every packaged file so that builds are reproducible
	info    *debug.BuildInfo
	// libraries are the shared libraries that the image must include. A release has none.
	libraries []file
}

// build compiles kvorum without cgo, so that the binary needs no system library. The go command embeds the Git commit in it.
func (b *builder) build(p platform) (*program, error) {
	if done := b.programs[p]; done != nil {
		return done, nil
	}
	path := filepath.Join(b.work, "kvorum-"+p.os+"-"+p.arch)
	fmt.Fprintln(os.Stderr, "building kvorum for", p)
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=true", "-ldflags=-s -w", "-o", path, "./cmd/kvorum")
	cmd.Dir, cmd.Stdout, cmd.Stderr = b.root, os.Stderr, os.Stderr
	cmd.Env = b.environment("CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch)
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("build kvorum for %s: %w", p, err)
	}
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return nil, err
	}
	done := &program{platform: p, path: path, info: info}
	for _, s := range info.Settings {
		if s.Key == "vcs.time" {
			if done.time, err = time.Parse(time.RFC3339, s.Value); err != nil {
				return nil, fmt.Errorf("parse the commit time: %w", err)
			}
		}
	}
	if done.time.IsZero() {
		return nil, errors.New("the go command found no Git repository (worktrees are not supported): build the packages in a clone")
	}
	b.programs[p] = done
	return done, nil
}

// version returns the version that the source defines. It asks the host's binary, because binaries for other platforms cannot run here.
func (b *builder) version() (string, error) {
	out, err := b.output("version", "-o", "json")
	if err != nil {
		return "", err
	}
	var printed struct{ Version string }
	if err := json.Unmarshal(out, &printed); err != nil {
		return "", fmt.Errorf("parse the output of kvorum version: %w", err)
	}
	return printed.Version, nil
}

// environment returns the environment for building kvorum. It restores kvorum's workspace, which this module is not part of.
func (b *builder) environment(more ...string) []string {
	return append(append(os.Environ(), "GOWORK="), more...)
}

// modules returns the third-party modules in the binary. A module that go.work or go.mod replaces with a directory is part of kvorum.
func (p *program) modules() []*debug.Module {
	var all []*debug.Module
	for _, m := range p.info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		if m.Version != "" && m.Version != "(devel)" {
			all = append(all, m)
		}
	}
	return all
}

// output runs the kvorum binary of the host platform and returns its standard output.
func (b *builder) output(args ...string) ([]byte, error) {
	p, err := b.build(host)
	if err != nil {
		return nil, err
	}
	var stderr bytes.Buffer
	cmd := exec.Command(p.path, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("kvorum %v: %w: %s", args, err, stderr.String())
	}
	return out, nil
}
