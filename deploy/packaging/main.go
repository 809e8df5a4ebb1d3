// Command packaging builds kvorum's archives, Debian packages and container images from a clone, with checksums and SBOMs. `make package` runs it. It
// is a separate module so that kvorum does not depend on the libraries that write these formats.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// platform is a pair of GOOS and GOARCH.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "/" + p.arch }

const allPlatforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64"

func main() {
	list := flag.String("platforms", allPlatforms, "comma-separated platforms to build for")
	to := flag.String("to", "dist", "output directory, relative to the root of the clone; existing packages in it are removed")
	root := flag.String("root", "../..", "root directory of the clone")
	binary := flag.String("image-of", "", "for tests: build nothing, and write only the container image of this `binary` to the file that -to specifies")
	flag.Parse()
	var err error
	if *binary != "" {
		err = writeImageOf(*binary, *to)
	} else {
		err = run(*root, *to, *list)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

func run(root, to, list string) error {
	platforms, err := parsePlatforms(list)
	if err != nil {
		return err
	}
	if !filepath.IsAbs(to) {
		to = filepath.Join(root, to)
	}
	work, err := os.MkdirTemp("", "kvorum-packaging-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	if err := emptyDirectory(to); err != nil {
		return err
	}
	b := &builder{root: root, work: work, programs: map[platform]*program{}}
	version, err := b.version()
	if err != nil {
		return err
	}
	for _, p := range platforms {
		program, err := b.build(p)
		if err != nil {
			return err
		}
		program.version = version
		if err := b.pack(program, to); err != nil {
			return fmt.Errorf("package for %s: %w", p, err)
		}
	}
	return writeChecksums(to)
}

func parsePlatforms(list string) ([]platform, error) {
	var all []platform
	for text := range strings.SplitSeq(list, ",") {
		system, arch, ok := strings.Cut(text, "/")
		if !ok {
			return nil, fmt.Errorf("platform %q is not OS/ARCHITECTURE, such as linux/amd64", text)
		}
		all = append(all, platform{system, arch})
	}
	return all, nil
}

// pack writes all packages of one binary.
func (b *builder) pack(p *program, to string) error {
	shared, err := b.sharedFiles(p)
	if err != nil {
		return err
	}
	base := filepath.Join(to, fmt.Sprintf("kvorum_%s_%s_%s", p.version, p.os, p.arch))
	errs := []error{writeArchive(base+".tar.gz", p, shared), writeModules(base+".cdx.json", p)}
	if p.os == "linux" {
		errs = append(errs, b.writeDebian(to, p, shared), writeImage(base+".oci.tar", p, shared))
	}
	return errors.Join(errs...)
}

// emptyDirectory removes the packages of an earlier run. It fails if it finds any other file, because the directory may have been specified by
// mistake.
func emptyDirectory(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range entries {
		if !strings.HasPrefix(f.Name(), "kvorum_") && f.Name() != checksumsFile {
			return fmt.Errorf("%s contains %s, which is not a package: specify another directory with -to", dir, f.Name())
		}
	}
	for _, f := range entries {
		if err := os.Remove(filepath.Join(dir, f.Name())); err != nil {
			return err
		}
	}
	return nil
}

// host is the platform that this program runs on.
var host = platform{runtime.GOOS, runtime.GOARCH}
