//go:build processes && linux

package failover

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
)

// envDuration returns the duration in an environment variable, or fallback if the variable is not set.
func envDuration(t *testing.T, name string, fallback time.Duration) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(cmp.Or(os.Getenv(name), fallback.String()))
	if err != nil {
		t.Fatalf("invalid %s: %v", name, err)
	}
	return d
}

// envList returns the comma-separated values in an environment variable, or all valid values if the variable is not set.
func envList(t *testing.T, name string, valid ...string) []string {
	t.Helper()
	values := strings.Split(cmp.Or(os.Getenv(name), strings.Join(valid, ",")), ",")
	for _, value := range values {
		if !slices.Contains(valid, value) {
			t.Fatalf("invalid value %q in %s: must be one of %v", value, name, valid)
		}
	}
	return values
}

func selectedTopologies(t *testing.T) []string {
	return envList(t, "KVORUM_TOPOLOGY", reference, sixProcesses)
}

// selectedFaults returns the faults in KVORUM_FAULTS that a topology can have. If the variable is not set, it returns the defaults, if any, or else
// all faults.
func selectedFaults(t *testing.T, topology string, defaults ...string) []fault {
	var names []string
	for _, f := range faults {
		names = append(names, f.name)
	}
	if names = envList(t, "KVORUM_FAULTS", names...); os.Getenv("KVORUM_FAULTS") == "" && defaults != nil {
		names = defaults
	}
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !slices.Contains(names, f.name) || f.only != "" && f.only != topology })
}

// pool runs up to KVORUM_PARALLEL subtests concurrently. The subtests mostly wait, so the limit is independent of the number of CPUs.
type pool struct {
	t       *testing.T
	slots   chan struct{}
	running sync.WaitGroup
}

func newPool(t *testing.T, defaultSize int) *pool {
	return &pool{t: t, slots: make(chan struct{}, cluster.EnvInt(t, "KVORUM_PARALLEL", defaultSize))}
}

// run starts a subtest when a slot is free. The test must call wait before it returns.
func (p *pool) run(name string, test func(*testing.T)) {
	p.slots <- struct{}{}
	p.running.Go(func() {
		defer func() { <-p.slots }()
		p.t.Run(name, test)
	})
}

func (p *pool) wait() { p.running.Wait() }
