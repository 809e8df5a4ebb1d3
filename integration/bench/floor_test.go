//go:build processes

package bench

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/bench/floor"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/process"
)

// floorVariable holds the configuration with which this test binary runs as a process of the floor.
const floorVariable = "KVORUM_BENCH_FLOOR"

// floorMain runs a process of the floor, and does not return, if floorVariable is set.
func floorMain() {
	text := os.Getenv(floorVariable)
	if text == "" {
		return
	}
	var c floor.Config
	err := json.Unmarshal([]byte(text), &c)
	if err == nil {
		err = floor.Run(c)
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// floorProcess is a running process of the floor.
type floorProcess struct {
	process *process.Process
	path    string // the log file
}

func (p floorProcess) Process() *process.Process { return p.process }

// startFloor starts the three processes of the floor and returns them with a bootstrap address. It sets the addresses, IDs and paths of c.
func startFloor(t *testing.T, c floor.Config) (all []floorProcess, bootstrap string) {
	t.Helper()
	dir, addresses := t.TempDir(), loopback.Addresses(t, 2*floor.Replicas)
	copy(c.Clients[:], addresses)
	copy(c.Peers[:], addresses[floor.Replicas:])
	for c.ID = range floor.Replicas {
		c.Path = filepath.Join(dir, fmt.Sprint(c.ID))
		text, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		spec := process.Spec{Name: fmt.Sprint("floor ", c.ID), Path: os.Args[0], Env: []string{floorVariable + "=" + string(text)}, Log: c.Path + ".out"}
		all = append(all, floorProcess{process.Start(t, spec), c.Path})
	}
	for i, address := range addresses {
		all[i%floor.Replicas].awaitListener(t, address)
	}
	return all, addresses[0]
}

func (p floorProcess) awaitListener(t *testing.T, address string) {
	t.Helper()
	for started := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			_ = conn.Close()
			return
		}
		if !p.process.Running() || time.Since(started) > time.Minute {
			t.Fatalf("the floor does not listen on %s: %v", address, err)
		}
	}
}

// floorSide is the floor as a subject of the data path benchmarks. It has no processes between topics, because each topic starts its own.
type floorSide struct {
	keys *keys // nil for plaintext
}

func (floorSide) implementation() side { return floorProgram }

func (floorSide) processes() []running { return nil }

func (s floorSide) openTopic(t *testing.T, w dataWorkload) dataTopic {
	t.Helper()
	c := floor.Config{Partitions: w.partitions, Flush: w.flush != flushNever} // The floor's default is kvorum's.
	if c.Flush && w.rate > 0 {
		c.Zeroed = 2 * int64(sizes.dataRound.Seconds()*float64(sizes.measuredRounds*w.rate*dataRecordSize)) // twice the values, to allow for headers
	}
	security := s.keys.secureFloor(&c)
	all, bootstrap := startFloor(t, c)
	topic := dataTopic{name: name(), bootstrap: bootstrap, security: security, brokers: column(all, func(p floorProcess) running { return p })}
	topic.remove = func() {
		for _, p := range all {
			p.process.Kill()
			if err := os.Remove(p.path); err != nil {
				t.Error(err)
			}
		}
	}
	return topic
}

// secureFloor makes a floor use TLS unless k is nil, and returns the options for its clients.
func (k *keys) secureFloor(c *floor.Config) []kgo.Opt {
	if k == nil {
		return nil
	}
	c.KeyPair, c.Trusted = k.keyStorePath, k.trustedPath
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: k.trusted, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS13})}
}

// A floor that skipped a replica would make every ratio to it meaningless.
func TestFloorWritesEveryRecordToThreeFiles(t *testing.T) {
	const records = 3000
	for _, k := range []*keys{nil, generateKeys(t)} {
		c := floor.Config{Partitions: 6, Flush: true}
		options := append(k.secureFloor(&c), roundRobin)
		all, bootstrap := startFloor(t, c)
		produceBytes(t, bootstrap, "records", dataRecordSize, records*dataRecordSize, options...)
		for _, p := range all {
			content, err := os.ReadFile(p.path)
			if got := bytes.Count(content, randomBytes(dataRecordSize)); err != nil || got != records {
				t.Errorf("%s contains %d records (TLS: %t, error: %v), want %d", p.path, got, k != nil, err, records)
			}
		}
	}
}
