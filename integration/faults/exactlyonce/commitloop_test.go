//go:build processes

package exactlyonce

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// TestCommitLoop runs short transactions from Java 4.4 producers. That client occasionally sends EndTxn before the transaction's only record, and the
// coordinator must then reject the commit (docs/operate/transactions.md). No commit may fail for another reason, and each successful commit must
// leave one record.
func TestCommitLoop(t *testing.T) {
	testtier.Soak(t)
	const producers = 8
	kit, w := peer.Require(t, peer.V44), start(t)
	total := envInt(t, "KVORUM_TRANSACTIONS", 100_000)
	for _, c := range []struct {
		mode                       string // see CommitLoop.java
		each, minFailed, maxFailed int
	}{
		{"race", 1, producers, producers},
		{"plain", total / producers, 0, total / 100},
		{"flush", total / producers, 0, 0},
	} {
		w.create(c.mode, 1)
		input := fmt.Sprintln(strings.Join(w.Bootstrap(), ","), c.mode, c.mode, producers, c.each)
		out, err := kit.Program(w.ctx, "programs/CommitLoop.java", strings.NewReader(input))
		if err != nil {
			t.Fatal(err)
		}
		failed, committed := 0, 0
		for line := range strings.Lines(string(out)) {
			failed++
			if line != "InvalidTxnStateException sent=false\n" {
				t.Errorf("%s: a commit failed for a reason other than the client's race: %s", c.mode, line)
			}
		}
		if failed < c.minFailed || failed > c.maxFailed {
			t.Errorf("%s: %d commits failed, want %d to %d", c.mode, failed, c.minFailed, c.maxFailed)
		}
		w.read(c.mode, func(*kgo.Record) { committed++ })
		if want := producers*c.each - failed; committed != want {
			t.Errorf("%s: read %d committed records, want %d", c.mode, committed, want)
		}
		t.Logf("%s: %d records acknowledged, %d commits failed", c.mode, committed, failed)
	}
}
