package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// licenseName matches the files that a module's license requires to be redistributed.
var licenseName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([.-].*)?$`)

// licenses returns the licenses of all modules in the binary and of the Go standard library. Each text appears once, below the modules that use it.
func (b *builder) licenses(p *program) ([]byte, error) {
	sourceDirs, err := b.sourceDirs(p)
	if err != nil {
		return nil, err
	}
	modules := map[string][]string{} // keyed by license text
	for _, module := range slices.Sorted(maps.Keys(sourceDirs)) {
		texts, err := licensesIn(sourceDirs[module])
		if err != nil {
			return nil, err
		}
		if len(texts) == 0 {
			return nil, fmt.Errorf("module %s has no license in %s", module, sourceDirs[module])
		}
		for _, text := range texts {
			modules[text] = append(modules[text], module)
		}
	}
	var out bytes.Buffer
	out.WriteString("kvorum contains these modules, under the licenses below them.\n")
	texts := slices.SortedFunc(maps.Keys(modules), func(a, b string) int { return strings.Compare(modules[a][0]+a, modules[b][0]+b) })
	for _, text := range texts {
		fmt.Fprintf(&out, "\n%s\n%s\n\n%s\n", strings.Repeat("=", 80), strings.Join(modules[text], "\n"), strings.TrimSpace(text))
	}
	return out.Bytes(), nil
}

// sourceDirs returns the source directory of each module.
func (b *builder) sourceDirs(p *program) (map[string]string, error) {
	args := []string{"mod", "download", "-json"}
	for _, m := range p.modules() {
		args = append(args, m.Path+"@"+m.Version)
	}
	modules, err := b.goOutput(args...)
	if err != nil {
		return nil, err
	}
	library, err := b.goOutput("env", "GOROOT")
	if err != nil {
		return nil, err
	}
	sourceDirs := map[string]string{"Go's standard library": library}
	for each := json.NewDecoder(strings.NewReader(modules)); each.More(); {
		var m struct{ Path, Dir string }
		if err := each.Decode(&m); err != nil {
			return nil, fmt.Errorf("go mod download: %w", err)
		}
		sourceDirs[m.Path] = m.Dir
	}
	return sourceDirs, nil
}

func (b *builder) goOutput(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr, cmd.Env = b.root, os.Stderr, b.environment()
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}

func licensesIn(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var texts []string
	for _, e := range entries {
		if e.IsDir() || !licenseName.MatchString(e.Name()) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		texts = append(texts, string(text))
	}
	return texts, nil
}
