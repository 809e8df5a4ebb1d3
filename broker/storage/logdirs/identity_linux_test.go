package logdirs

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/metadatalog/nodedir"
)

func TestRestoreMetaWithoutResources(t *testing.T) {
	const child = "LOGDIRS_TEST_RESOURCE_LIMITS"
	if os.Getenv(child) == "" { // Resource limits affect the whole process.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	text := "version=1\nnode.id=7\ncluster.id=" + testCluster + "\ndirectory.id=3u7K0ZQ2S1qxk0m1v8aJWw\n"
	dir := formatted(t, text)
	all, err := Identify([]string{dir}, 7, testCluster, nil)
	mustSucceed(t, err, os.WriteFile(filepath.Join(dir, nodedir.LockFile), nil, 0o644))
	var logged strings.Builder
	logger := slog.New(slog.NewTextHandler(&logged, nil))
	restoreWithout := func(resource int) error {
		var limit syscall.Rlimit
		mustSucceed(t, syscall.Getrlimit(resource, &limit))
		mustSucceed(t, syscall.Setrlimit(resource, &syscall.Rlimit{Max: limit.Max}))
		defer func() { mustSucceed(t, syscall.Setrlimit(resource, &limit)) }()
		return all[0].restoreMeta(logger)
	}
	if err := restoreWithout(syscall.RLIMIT_NOFILE); !errors.Is(err, syscall.EMFILE) || logged.Len() > 0 {
		t.Errorf("without file descriptors: got %v, and logged %q", err, &logged)
	}

	path, corrupt := filepath.Join(dir, nodedir.MetaFile), text+strings.Repeat("x", 500)
	mustSucceed(t, os.WriteFile(path, []byte(corrupt), 0o644))
	err = restoreWithout(syscall.RLIMIT_FSIZE)
	if got, _ := os.ReadFile(path); !errors.Is(err, syscall.EFBIG) || string(got) != corrupt {
		t.Errorf("after a failed write: got %v, and the file contains %q", err, got)
	}
	mustSucceed(t, all[0].restoreMeta(logger))
	_, err = nodedir.ReadMeta(dir)
	mustSucceed(t, err)
}
