package output_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os/exec"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvorum/admin/metadata"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/testkit/testtier"
)

func TestEscapedJSONAndYAMLDecodeToTheSameValue(t *testing.T) {
	for _, r := range clitest.UnsafeName {
		name := "a" + string(r) + "forged"
		want := map[string]string{name: name}
		var asJSON, asYAML bytes.Buffer
		var fromJSON, fromYAML map[string]string
		err := errors.Join(output.WriteJSON(&asJSON, want, ""), output.WriteYAML(&asYAML, want),
			json.Unmarshal(asJSON.Bytes(), &fromJSON), yaml.Unmarshal(asYAML.Bytes(), &fromYAML))
		if err != nil || !maps.Equal(fromJSON, want) || !maps.Equal(fromYAML, want) {
			t.Errorf("%q: decoded %q and %q: %v", name, fromJSON, fromYAML, err)
		}
		clitest.CheckEscaped(t, "an encoder", asJSON.String()+asYAML.String()+metadata.JSONText(name))
	}
}

func TestSuggestedArgumentsSurviveTheShell(t *testing.T) {
	_, err := exec.LookPath("bash")
	testtier.Needs(t, "bash", err)
	for _, arg := range []string{"User:bob", "it's $(echo x) *", clitest.UnsafeName + `'\`} {
		clitest.CheckEscaped(t, "ShellQuote", output.ShellQuote(arg))
		if got, err := exec.CommandContext(t.Context(), "bash", "-c", "printf %s "+output.ShellQuote(arg)).Output(); err != nil || string(got) != arg {
			t.Errorf("%s expands to %q: %v", output.ShellQuote(arg), got, err)
		}
	}
}

func TestTableIsOneWrite(t *testing.T) {
	from, to := io.Pipe() // A read returns the data of at most one write.
	defer from.Close()
	go func() { to.CloseWithError(output.WriteTable(to, [][]string{{"A", "B"}, {"1", "2"}})) }()
	got := make([]byte, 100)
	if n, err := from.Read(got); string(got[:n]) != "A  B\n1  2\n" {
		t.Errorf("the first write is %q: %v", got[:n], err)
	}
}
