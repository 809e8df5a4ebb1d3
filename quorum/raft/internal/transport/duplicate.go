package transport

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/clock"
	"kvorum/quorum/raft/internal/membership"
)

// If a disk is cloned, for example by booting an older image of a machine, the same controller can run twice. Both processes would vote, and two
// leaders could be elected in one term. To prevent this, each process generates a random boot ID and sends it in every Raft handshake. A controller
// that is in contact with one process of a peer rejects any other, and a rejected process does not start.

const (
	// processTTL is how long a process counts as alive after its last message. The leader and each follower exchange messages several times per second.
	processTTL = 2 * time.Second
	// duplicateWait is how long startup waits for peers to expire the previous process, which they still consider alive right after a crash.
	duplicateWait = 3 * processTTL
	// duplicateCheckTimeout limits each check whether this controller is already running.
	duplicateCheckTimeout = 500 * time.Millisecond
	// bootIDLength is the length of a boot ID. maxAddress leaves space for one in the hello text.
	bootIDLength = 12
	maxAddress   = maxRefusal - 1 - bootIDLength
)

// rejectDuplicate is the rejection sent to the second process of a controller. Peers match the exact text, so it must not change.
const rejectDuplicate = "another process runs with your disk, or a copy of it"

var errDuplicateProcess = errors.New("another process is running with this controller's disk, or a copy of it")

// newBootID generates a random boot ID.
func newBootID() string { return rand.Text()[:bootIDLength] }

// encodeHelloText encodes the dialer's Raft address and boot ID for a hello.
func encodeHelloText(address, bootID string) string { return address + "#" + bootID }

// decodeHelloText is the inverse of encodeHelloText. Older binaries send an empty text.
func decodeHelloText(text string) (address, bootID string) {
	address, bootID, _ = strings.Cut(text, "#")
	return address, bootID
}

// bootIDOf returns the boot ID in a hello.
func bootIDOf(h hello) string {
	_, bootID := decodeHelloText(h.text)
	return bootID
}

// peerProcess is the process of another replica that is in contact with this one.
type peerProcess struct {
	bootID      string
	open        int         // number of connections; guarded by peerProcesses.mu
	lastContact contactTime // time of the last message
}

// peerProcesses tracks the process of each connected replica.
type peerProcesses struct {
	mu  sync.Mutex
	all map[membership.ReplicaID]*peerProcess
}

// conflicts reports whether a process of the replica with a different boot ID is alive.
func (p *peerProcesses) conflicts(id membership.ReplicaID, bootID string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	process := p.all[id]
	return process != nil && process.bootID != bootID && process.open > 0 && now.Sub(process.lastContact.get()) < processTTL
}

// enter registers a connection from a process. leave unregisters it.
func (p *peerProcesses) enter(id membership.ReplicaID, bootID string) *peerProcess {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = map[membership.ReplicaID]*peerProcess{}
	}
	if p.all[id] == nil || p.all[id].bootID != bootID {
		p.all[id] = &peerProcess{bootID: bootID}
	}
	p.all[id].open++
	return p.all[id]
}

func (p *peerProcesses) leave(id membership.ReplicaID, process *peerProcess) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if process.open--; process.open == 0 && p.all[id] == process {
		delete(p.all, id)
	}
}

// CheckDuplicate returns an error if a peer that responds promptly reports another live process of this replica. A process that has just exited may
// still count as alive for a moment, so the check is retried.
func (t *Transport) CheckDuplicate(ctx context.Context, members []membership.Replica) error {
	for start := time.Now(); ; {
		var wait sync.WaitGroup
		var duplicate atomic.Bool
		for _, r := range members {
			if r == t.cfg.Self {
				continue
			}
			wait.Go(func() {
				once, cancel := context.WithTimeout(ctx, duplicateCheckTimeout)
				defer cancel()
				duplicate.CompareAndSwap(false, errors.Is(t.Probe(once, r), errDuplicateProcess))
			})
		}
		wait.Wait()
		switch {
		case !duplicate.Load():
			return nil
		case time.Since(start) > duplicateWait || !clock.Sleep(ctx, processTTL/10):
			return fmt.Errorf("raft: %w; stop one of the two processes. A copied disk cannot be used as a new controller: format an empty directory instead",
				errDuplicateProcess)
		}
	}
}

// InContact reports whether peer has recently received a message from the replica r. It runs the duplicate check in the name of r, which every
// release responds to, and sends no Raft message.
func (t *Transport) InContact(ctx context.Context, peer, r membership.Replica) (bool, error) {
	cfg := t.cfg
	cfg.Self, cfg.Address = r, ""
	switch err := New(cfg, t.handler).Probe(ctx, peer); {
	case errors.Is(err, errDuplicateProcess):
		return true, nil
	case errors.Is(err, ErrRemoved):
		return false, nil
	default:
		return false, err
	}
}
