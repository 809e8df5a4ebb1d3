// Publish is `make bench`. It runs the benchmarks of docs/reference/benchmarks.md at one commit, and then rewrites the tables of that page and of the README.
//
// It keeps the figures and the log of each part in .cache/bench/COMMIT, and skips the parts that have finished, so an interrupted run continues where it
// stopped. With the names of parts as arguments, it measures only those. It rewrites each table whose parts have finished, and states the
// commit below the table.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/integration/kit/figures"
	"kvorum/internal/testkit/testrepo"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "make bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, selected []string) error {
	for _, name := range selected {
		if !slices.Contains(partNames(), name) {
			return fmt.Errorf("unknown part %q; the parts are %s", name, strings.Join(partNames(), ", "))
		}
	}
	commit, err := measuredCommit(ctx)
	if err != nil {
		return err
	}
	r := results{dir: testrepo.Path(".cache/bench", commit), commit: commit}
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	var failures []error
	for _, p := range r.missing() {
		if ctx.Err() == nil && (len(selected) == 0 || slices.Contains(selected, p.name)) {
			failures = append(failures, r.measure(ctx, p))
		}
	}
	if missing := r.missing(); len(missing) > 0 {
		fmt.Printf("%d of %d parts remain, and their tables keep their earlier figures; run `make bench` to continue\n", len(missing), len(parts))
	}
	return errors.Join(append(failures, ctx.Err(), r.publish())...)
}

// measuredCommit returns the last commit that changed anything but a page, so that a run survives the editing of the manual. It fails if the code has
// uncommitted changes, because no commit would identify the figures.
func measuredCommit(ctx context.Context) (string, error) {
	code := []string{"--", ":/", ":(top,exclude)*.md", ":(top,exclude)docs"}
	changed, err := exec.CommandContext(ctx, "git", append([]string{"status", "--porcelain"}, code...)...).Output()
	if err != nil {
		return "", fmt.Errorf("git status: %w", err)
	}
	if len(changed) > 0 {
		return "", fmt.Errorf("commit these changes first, so that the figures can name their commit:\n%s", changed)
	}
	commit, err := exec.CommandContext(ctx, "git", append([]string{"log", "-1", "--abbrev=8", "--format=%h"}, code...)...).Output()
	if err != nil {
		return "", fmt.Errorf("git log: %w", err)
	}
	return strings.TrimSpace(string(commit)), nil
}

// results is the directory of one commit's run.
type results struct{ dir, commit string }

// file returns the path of a part's figures, which exists only if the part has passed.
func (r results) file(p part) string { return filepath.Join(r.dir, p.name+".json") }

func (r results) missing() []part {
	return slices.DeleteFunc(slices.Clone(parts), func(p part) bool {
		_, err := os.Stat(r.file(p))
		return err == nil
	})
}

func (r results) measure(ctx context.Context, p part) error {
	partial := r.file(p) + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(r.dir, p.name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Printf("%s: measuring, see %s\n", p.name, log.Name())
	test := exec.CommandContext(ctx, "go", "test", "-tags", "processes", "-count", "1", "-timeout", "1h", "-v",
		"-run", "^("+strings.Join(p.tests, "|")+")$", "./"+p.dir)
	test.Dir, test.Stdout, test.Stderr = testrepo.Path(), log, log
	test.Env = slices.Concat(os.Environ(), p.env, []string{"KVORUM_BENCH=1", "KVORUM_PEERS=required", figures.FileVariable + "=" + partial})
	started := time.Now()
	if err := test.Run(); err != nil {
		return fmt.Errorf("part %s failed, see %s: %w", p.name, log.Name(), err)
	}
	if err := os.Rename(partial, r.file(p)); err != nil {
		return fmt.Errorf("part %s recorded no figures, see %s: %w", p.name, log.Name(), err)
	}
	fmt.Printf("%s: finished in %v\n", p.name, time.Since(started).Round(time.Second))
	return nil
}
