package metadata

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/snapshot"
)

// RecoveryState describes a broker's copy of the metadata and the quorum recovery that it takes part in.
type RecoveryState struct {
	ID      kafka.BrokerID `json:"id"`
	Address string         `json:"address"`
	// Error is set if the broker did not respond or is not a kvorum broker. The following fields are then unset.
	Error     string            `json:"error,omitempty"`
	EndOffset kafka.Offset      `json:"end_offset"`
	LastEpoch kafka.LeaderEpoch `json:"last_epoch"`
	// SilentMs is the time since the broker last received a response from a controller.
	SilentMs int64 `json:"silent_ms"`
	// Recovery is the ID of the recovery that the broker has given its promise to, or zero if there is none.
	Recovery kafka.UUID `json:"recovery"`

	answer quorumrecovery.Response
	denied bool
}

// sendRecovery sends a RecoverQuorum request to a kvorum broker.
func sendRecovery(ctx context.Context, a conn.Access, address string, q quorumrecovery.Request) (response quorumrecovery.Response, data []byte, err error) {
	text, err := json.Marshal(q)
	if err != nil {
		return response, nil, err
	}
	subject := ""
	if q.Do.Changes() {
		subject = q.Recovery.String()
	}
	resp, err := a.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyRecoverQuorum, subject, text))
	if err != nil {
		return response, nil, err
	}
	body := resp.(*protocol.DocumentResponse)
	switch code := errcode.Code(body.ErrorCode); {
	case code == errcode.None:
		err = jsondoc.Decode(body.Document, &response)
	case body.ErrorMessage != nil && code == errcode.ClusterAuthorizationFailed:
		err = errcode.New(code, "%s", *body.ErrorMessage)
	case body.ErrorMessage != nil:
		err = errors.New(*body.ErrorMessage)
	default:
		err = code.Err()
	}
	return response, body.Data, err
}

func recoveryDenied(err error) bool { return errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed }

func errRecoveryDenied(brokers []kafka.BrokerID) error {
	return fmt.Errorf("brokers %v denied the recovery request: authenticate as a super user, or as a principal with ALTER on the cluster", brokers)
}

// RecoveryStates returns the recovery state of every broker.
func RecoveryStates(ctx context.Context, a connection.Access) ([]RecoveryState, error) {
	_, states, err := queryBrokers(ctx, a.Internal(), quorumrecovery.Request{Do: quorumrecovery.Look})
	return states, err
}

// GiveUpRecovery releases the brokers' promises to a recovery. The brokers then follow the previous controllers again, and never follow the
// controllers that this recovery created.
func GiveUpRecovery(ctx context.Context, a connection.Access, id kafka.UUID) ([]RecoveryState, error) {
	_, states, err := queryBrokers(ctx, a.Internal(), quorumrecovery.Request{Do: quorumrecovery.Release, Recovery: id})
	var denied []kafka.BrokerID
	for _, s := range states {
		if s.denied {
			denied = append(denied, s.ID)
		}
	}
	if len(denied) > 0 {
		err = errRecoveryDenied(denied)
	}
	return states, err
}

// queryBrokers sends q to every broker and returns the cluster ID and the results.
func queryBrokers(ctx context.Context, a conn.Access, q quorumrecovery.Request) (cluster string, states []RecoveryState, err error) {
	c, err := conn.Connect(ctx, a)
	if err != nil {
		return "", nil, err
	}
	defer c.Close()
	described, err := c.Describe(ctx)
	if err != nil {
		return "", nil, err
	}
	for _, b := range described.Brokers {
		states = append(states, RecoveryState{ID: kafka.BrokerID(b.NodeID), Address: kafka.HostPort(b.Host, uint16(b.Port))})
	}
	slices.SortFunc(states, func(a, b RecoveryState) int { return cmp.Compare(a.ID, b.ID) })
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for i := range states {
		group.Go(func() error {
			states[i].query(ctx, a, q)
			return nil
		})
	}
	return described.ClusterID, states, group.Wait()
}

func (s *RecoveryState) query(ctx context.Context, a conn.Access, q quorumrecovery.Request) {
	response, _, err := sendRecovery(ctx, a, s.Address, q)
	if err != nil {
		s.Error, s.EndOffset, s.denied = err.Error(), kafka.NoOffset, recoveryDenied(err)
		return
	}
	s.answer = response
	s.EndOffset, s.LastEpoch, s.SilentMs, s.Recovery = response.End.Offset, response.End.Epoch, response.SilentMs, response.Promise.Recovery
}

const (
	// copyTimeout is how long to wait for a broker to snapshot all of its metadata. While a controller is active, that metadata keeps growing.
	copyTimeout = 30 * time.Second
	// brokerPollInterval is the interval between polls of the brokers.
	brokerPollInterval = 200 * time.Millisecond
)

// fetchCopy downloads the metadata of the most up-to-date broker into dir.
func fetchCopy(ctx context.Context, a conn.Access, dir string) (cluster, path string, from *RecoveryState, err error) {
	cluster, states, err := queryBrokers(ctx, a, quorumrecovery.Request{Do: quorumrecovery.Look})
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
		return "", "", nil, fmt.Errorf("no broker provided a copy of the metadata; specify copies, such as the log directories of stopped controllers or of "+
			"Apache Kafka brokers: %s", cmp.Or(strings.Join(why, "; "), "no brokers found"))
	}
	for deadline := time.Now().Add(copyTimeout); !from.answer.Complete(); {
		if from.query(ctx, a, quorumrecovery.Request{Do: quorumrecovery.Copy}); from.Error != "" || time.Now().After(deadline) || ctx.Err() != nil {
			return "", "", nil, fmt.Errorf("broker %d did not write a complete metadata snapshot: %s", from.ID, cmp.Or(from.Error, "it is still receiving new metadata"))
		}
	}
	path = filepath.Join(dir, snapshot.Name(from.answer.Snapshot))
	return cluster, path, from, readSnapshot(ctx, a, from, path)
}

// readSnapshot copies the latest snapshot of a broker to a file.
func readSnapshot(ctx context.Context, a conn.Access, from *RecoveryState, path string) error {
	q := quorumrecovery.Request{Do: quorumrecovery.Read, Snapshot: from.answer.Snapshot}
	for q.Position < min(from.answer.Size, maxSnapshotBytes) {
		_, data, err := sendRecovery(ctx, a, from.Address, q)
		if err == nil && len(data) == 0 {
			err = errors.New("empty response")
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

// displayName returns the display name of a broker's copy, which has no local path.
func (s *RecoveryState) displayName() string { return fmt.Sprintf("broker %d at %s", s.ID, s.Address) }

// withTempDir calls do with a temporary directory and then removes the directory.
func withTempDir(do func(dir string) error) error {
	dir, err := os.MkdirTemp("", "kvorum-metadata-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return do(dir)
}
