package admin

import (
	"cmp"
	"context"
	"encoding/json"
	stderrors "errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
	"kvorum/internal/sorting"
	"kvorum/protocol"
	"kvorum/protocol/errors"
	"kvorum/snapshot"
)

// RecoveryState is what a broker knows of the cluster's metadata, and in which recovery of the
// quorum it takes part.
type RecoveryState struct {
	ID      kafka.BrokerID `json:"id"`
	Address string         `json:"address"`
	// Error says why nothing else is known: it does not answer, or is not kvorum's.
	Error     string            `json:"error,omitempty"`
	EndOffset kafka.Offset      `json:"end_offset"`
	LastEpoch kafka.LeaderEpoch `json:"last_epoch"`
	// SilentMs is how long no controller has answered it.
	SilentMs int64 `json:"silent_ms"`
	// Recovery is the one that it takes part in, zero for none.
	Recovery kafka.UUID `json:"recovery"`

	answer recovery.Answer
}

// askRecovery asks one of kvorum's brokers.
func (a Access) askRecovery(ctx context.Context, address string, q recovery.Question) (answer recovery.Answer, data []byte, err error) {
	text, err := json.Marshal(q)
	if err != nil {
		return answer, nil, err
	}
	subject := ""
	if q.Do.Changes() {
		subject = q.Recovery.String()
	}
	resp, err := a.askNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyRecoverQuorum, subject, text))
	if err != nil {
		return answer, nil, err
	}
	told := resp.(*protocol.DocumentResponse)
	switch code := errors.Code(told.ErrorCode); {
	case code == errors.None:
		err = json.Unmarshal(told.Document, &answer)
	case told.ErrorMessage != nil && code != errors.ClusterAuthorizationFailed:
		err = stderrors.New(*told.ErrorMessage)
	default:
		err = code.Err()
	}
	return answer, told.Data, err
}

// RecoveryStates asks every broker what it knows.
func (a Access) RecoveryStates(ctx context.Context) ([]RecoveryState, error) {
	_, states, err := a.askBrokers(ctx, recovery.Question{Do: recovery.Look})
	return states, err
}

// GiveUpRecovery ends the promises that brokers have given to a recovery. Controllers of before are
// followed again, and those that the recovery has made never.
func (a Access) GiveUpRecovery(ctx context.Context, id kafka.UUID) ([]RecoveryState, error) {
	_, states, err := a.askBrokers(ctx, recovery.Question{Do: recovery.Release, Recovery: id})
	return states, err
}

// askBrokers asks every broker of the cluster, whose id it returns.
func (a Access) askBrokers(ctx context.Context, q recovery.Question) (cluster string, states []RecoveryState, err error) {
	c, err := Connect(ctx, a)
	if err != nil {
		return "", nil, err
	}
	defer c.Close()
	described, err := c.described(ctx)
	if err != nil {
		return "", nil, err
	}
	for _, b := range described.Brokers {
		states = append(states, RecoveryState{ID: kafka.BrokerID(b.NodeID), Address: kafka.HostPort(b.Host, uint16(b.Port))})
	}
	sorting.By(states, func(a, b RecoveryState) int { return cmp.Compare(a.ID, b.ID) })
	var group errgroup.Group
	group.SetLimit(nodesAtOnce)
	for i := range states {
		group.Go(func() error {
			states[i].ask(ctx, a, q)
			return nil
		})
	}
	return described.ClusterID, states, group.Wait()
}

func (s *RecoveryState) ask(ctx context.Context, a Access, q recovery.Question) {
	answer, _, err := a.askRecovery(ctx, s.Address, q)
	if err != nil {
		s.Error, s.EndOffset = err.Error(), kafka.NoOffset
		return
	}
	s.answer = answer
	s.EndOffset, s.LastEpoch, s.SilentMs, s.Recovery = answer.End.Offset, answer.End.Epoch, answer.SilentMs, answer.Promise.Recovery
}

const (
	// copyPatience is how long a broker may take until a snapshot has all that it knows: while a controller
	// answers it, that grows all the time.
	copyPatience = 30 * time.Second
	// copyPause is between two looks at something that brokers write.
	copyPause = 200 * time.Millisecond
)

// fetchCopy has the broker that knows most give its copy of the metadata, which it writes into dir.
func (a Access) fetchCopy(ctx context.Context, dir string) (cluster, path string, from *RecoveryState, err error) {
	cluster, states, err := a.askBrokers(ctx, recovery.Question{Do: recovery.Look})
	if err != nil {
		return "", "", nil, err
	}
	var why []string
	for i := range states {
		s := &states[i]
		switch {
		case s.Error != "":
			why = append(why, fmt.Sprintf("broker %d: %s", s.ID, s.Error))
		case from == nil || kafka.Later(s.answer.End, from.answer.End):
			from = s
		}
	}
	if from == nil {
		return "", "", nil, fmt.Errorf("no broker gives a copy of the metadata; name copies, such as the log directories of controllers that were stopped "+
			"and of Apache's brokers: %s", cmp.Or(strings.Join(why, "; "), "there are no brokers"))
	}
	for deadline := time.Now().Add(copyPatience); !from.answer.Complete(); {
		if from.ask(ctx, a, recovery.Question{Do: recovery.Copy}); from.Error != "" || time.Now().After(deadline) || ctx.Err() != nil {
			return "", "", nil, fmt.Errorf("broker %d does not write down what it knows: %s", from.ID, cmp.Or(from.Error, "it learns more all the time"))
		}
	}
	path = filepath.Join(dir, snapshot.Name(from.answer.Snapshot))
	return cluster, path, from, a.readSnapshot(ctx, from, path)
}

// readSnapshot copies the newest snapshot of a broker to a file.
func (a Access) readSnapshot(ctx context.Context, from *RecoveryState, path string) error {
	q := recovery.Question{Do: recovery.Read, Snapshot: from.answer.Snapshot}
	for q.Position < min(from.answer.Size, maxSnapshotBytes) {
		_, data, err := a.askRecovery(ctx, from.Address, q)
		if err == nil && len(data) == 0 {
			err = stderrors.New("it gives nothing")
		}
		if err == nil {
			err = appendFile(path, data)
		}
		if err != nil {
			return fmt.Errorf("copy the metadata of broker %d: %w", from.ID, err)
		}
		q.Position += int64(len(data))
	}
	return nil
}

// called is the copy's name for people, which has no path here.
func (s *RecoveryState) called() string { return fmt.Sprintf("broker %d at %s", s.ID, s.Address) }

// inTemporary gives a directory to a function that is gone when it returns.
func inTemporary(do func(dir string) error) error {
	dir, err := os.MkdirTemp("", "kvorum-metadata-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return do(dir)
}
