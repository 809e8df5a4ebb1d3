package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// imageCost holds the measurements of a child process.
type imageCost struct {
	Load      time.Duration // time to load the snapshot
	PeakBytes int64         // peak RSS after loading
	Create    time.Duration // median time to create one more topic: decide, append, fold and publish
	Allocated float64       // bytes allocated to create one more topic
}

// TestImage measures a large metadata image and compares it with an image without topics. Separate child processes write and load each snapshot, so
// that the peak RSS covers only the load.
func TestImage(t *testing.T) {
	full, empty := t.TempDir(), t.TempDir()
	child(t, "write", full, sizes.partitions, nil)
	child(t, "write", empty, 0, nil)
	var f, e imageCost
	child(t, "load", full, sizes.partitions, &f)
	child(t, "load", empty, 0, &e)
	of := fmt.Sprintf("Image of %d partitions: ", sizes.partitions)
	noteDuration(t, kvorum, of+"snapshot load time", f.Load)
	note(t, kvorum, of+"peak RSS during the load", 0, fmt.Sprintf("%d MiB", f.PeakBytes>>20))
	note(t, kvorum, of+"time to create a topic / the same on an empty image", 0,
		fmt.Sprintf("%s / %s = %.2f", short(f.Create), short(e.Create), float64(f.Create)/float64(e.Create)))

	note(t, kvorum, of+"bytes allocated to create a topic / the same on an empty image", 0,
		fmt.Sprintf("%.0f / %.0f = %.2f", f.Allocated, e.Allocated, f.Allocated/e.Allocated))
}

// child runs this test binary as a child process of TestImage and decodes its output into out.
func child(t *testing.T, work, dir string, partitions int, out any) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("KVORUM_BENCH_CHILD=%s %d %s", work, partitions, dir))
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s a snapshot of %d partitions: %v", work, partitions, err)
	}
	if out != nil {
		if err := json.Unmarshal(text, out); err != nil {
			t.Fatalf("%s printed %q: %v", work, text, err)
		}
	}
}
