package check

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// load parses a Compose file the way container engines do.
func load(t *testing.T, path string, variables types.Mapping) (*types.Project, error) {
	t.Helper()
	details := types.ConfigDetails{
		WorkingDir: filepath.Dir(path), ConfigFiles: []types.ConfigFile{{Filename: path}}, Environment: variables,
	}
	return loader.LoadWithContext(t.Context(), details, func(o *loader.Options) { o.SetProjectName("kvorum", true) })
}

// TestCompose checks that the Compose files conform to the specification, including the files that integration/operations/containers runs.
func TestCompose(t *testing.T) {
	const own = "../compose/compose.yaml"
	fixtures, err := filepath.Glob("../../integration/operations/containers/testdata/*.yml")
	if err != nil || len(fixtures) == 0 {
		t.Fatalf("no Compose files found in integration/operations/containers/testdata: %v", err)
	}
	for _, path := range append(fixtures, own) {
		if p, err := load(t, path, types.Mapping{"CLUSTER_ID": "hG3xW7bqRkKq2m0yN5vUsA"}); err != nil || len(p.Services) == 0 {
			t.Errorf("%s: %v", path, err)
		}
	}
	if _, err := load(t, own, nil); err == nil || !strings.Contains(err.Error(), "kvorum storage random-uuid") {
		t.Errorf("without CLUSTER_ID: got %v, want an error that explains how to generate an ID", err)
	}
}
