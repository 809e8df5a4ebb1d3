package main

import (
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

// writeImageOf writes the container image of an existing binary for this machine. The Kubernetes tests use it for the binary that the other tests run,
// because a release build disables cgo, and therefore shares almost nothing with them in the build cache. The image has no license files.
func writeImageOf(binary, path string) error {
	p := &program{platform: host, path: binary, time: time.Unix(0, 0)}
	var err error
	if p.libraries, err = sharedLibraries(binary); err != nil {
		return fmt.Errorf("find the shared libraries of %s: %w", binary, err)
	}
	b := &builder{programs: map[platform]*program{host: p}}
	if p.version, err = b.version(); err != nil {
		return err
	}
	return writeImage(path, p, nil)
}

// sharedLibraries returns the dynamic loader and the libraries that a binary needs. A binary that was built without cgo needs none.
func sharedLibraries(binary string) ([]file, error) {
	f, err := elf.Open(binary)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if f.Section(".interp") == nil {
		return nil, nil
	}
	out, err := exec.Command("ldd", binary).Output()
	if err != nil {
		return nil, fmt.Errorf("ldd: %w", err)
	}
	var libraries []file
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(out), -1) {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		libraries = append(libraries, file{strings.TrimPrefix(path, "/"), data})
	}
	return libraries, nil
}
