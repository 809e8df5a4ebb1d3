package kit

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"kvorum/integration/kit/process"
)

func TestPauseWaitsUntilTheProcessesHaveStopped(t *testing.T) {
	processes := []*process.Process{shell(t, "while :; do :; done"), shell(t, "while :; do :; done")}
	for range 50 {
		process.Pause(processes...)
		for _, p := range processes {
			if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID())); !strings.Contains(string(stat), ") T ") {
				t.Fatalf("a paused process has the status %.30q (error: %v)", stat, err)
			}
			process.Pause(p) // Pausing it again does not block.
			p.Resume()
		}
	}
}

func TestPauseKeepsTheExitStatus(t *testing.T) {
	p := shell(t, "exit 3")
	for p.Running() {
		process.Pause(p)
		p.Resume()
	}
	if err := p.Err(); !strings.Contains(fmt.Sprint(err), "exit status 3") {
		t.Errorf("got %v, want exit status 3", err)
	}
}
