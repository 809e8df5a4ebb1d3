package nodedir_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/metadatalog/nodedir"
)

func TestOnlyADigestCompletesARestore(t *testing.T) {
	digest := strings.Repeat("0a", 16)
	for _, c := range []struct{ file, content, refusal string }{
		{"kvorum-restored", digest, ""},
		{"kvorum-restored", `{"plan":"x"}`, "is incomplete"},
		{"kvorum-restored", "", "is corrupt"},
		{"kvorum-restored", `z"plan":"x"}`, "is corrupt"},
		{"kvorum-restoring", "{}", "is incomplete"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := nodedir.CheckNotRestoring(dir); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s with %q: got %v, want %q", c.file, c.content, err, c.refusal)
		}
		if err := nodedir.WriteRestore(dir, []byte(digest)); err != nil || nodedir.CheckNotRestoring(dir) != nil || nodedir.Unused(dir) {
			t.Errorf("%s with %q: the restore cannot be completed: %v", c.file, c.content, err)
		}
	}
}
