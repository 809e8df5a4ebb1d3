package mirror

import (
	"strings"
	"testing"

	"kvorum/admin/mirrors"
)

func TestAnOutagePrintsItsRemedyOnce(t *testing.T) {
	failing := func(topic, reason string) mirrors.Problem {
		return mirrors.Problem{Topic: topic, Partitions: []int32{0}, State: "retrying", Error: reason, Remedy: "wait"}
	}
	var out strings.Builder
	printProblems(&out, []mirrors.Problem{failing("a", "refused"), failing("b", "\x1b[2J"), failing("c", "refused")})
	if got := out.String(); !strings.HasPrefix(got, "\na-0 c-0: retrying: refused\nb-0: ") || strings.Count(got, "Remedy") != 1 || strings.Contains(got, "\x1b") {
		t.Errorf("got %q", got)
	}
}
