package schemas

import (
	"strings"
	"testing"

	"kvorum/admin/schemas/internal/jsonvalue"
)

func TestSyntaxErrorInSeveralLinesGivesTheLine(t *testing.T) {
	for _, text := range []string{"{\n\"a\": x\n}", "{}\n}", "{\n\"a\": 1"} {
		if _, err := jsonvalue.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), "line 2:") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
