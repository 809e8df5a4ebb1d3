package internal_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/bounded/readall"
)

func TestFromNeverTruncates(t *testing.T) {
	if data, err := readall.From(strings.NewReader("abc"), 3); err != nil || string(data) != "abc" {
		t.Errorf("at the limit: got %q, %v", data, err)
	}
	if data, err := readall.From(strings.NewReader("abcd"), 3); !errors.As(err, new(*readall.TooLargeError)) || data != nil {
		t.Errorf("above the limit: got %q, %v", data, err)
	}
}

func TestFile(t *testing.T) {
	if _, err := readall.File("/dev/zero"); !errors.As(err, new(*readall.TooLargeError)) || !strings.Contains(err.Error(), "/dev/zero") {
		t.Errorf("an endless file: got %v", err)
	}
	if _, err := readall.File(filepath.Join(t.TempDir(), "missing")); !os.IsNotExist(err) {
		t.Errorf("a missing file: got %v", err)
	}
}
