package metadata

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/snapshot"
)

// Fetch copies the committed metadata log from running kvorum or Apache Kafka controllers into an empty directory, which you can then pass to [Open]. The
// copy holds the latest snapshot and all later records, including at least those committed before the call. Fetch reads as an observer without an ID,
// which does not affect the quorum.
//
// a.Brokers are controller addresses, or broker addresses if a.ThroughBrokers is set. Your principal needs CLUSTER_ACTION on the cluster.
func Fetch(ctx context.Context, a connection.Access, dir string) error {
	return fetchMetadata(ctx, a.Internal(), dir, false)
}

func fetchMetadata(ctx context.Context, a conn.Access, dir string, fullHistory bool) error {
	a, err := a.Route(ctx, protocol.KeyReadMetadataLog)
	if err != nil {
		return err
	}
	reader := &conn.LogReader{Access: a.WithDialer()}
	defer reader.Close()
	f := &metadataFetch{access: a, reader: reader, dir: dir, target: kafka.NoOffset, fullHistory: fullHistory}
	for {
		done, err := f.step(ctx)
		if err != nil || done {
			return err
		}
	}
}

// metadataFetch holds the state of a Fetch call.
type metadataFetch struct {
	access  conn.Access
	reader  *conn.LogReader
	next    int // index of the address to try
	dir     string
	epoch   kafka.LeaderEpoch // latest known leader epoch
	failing time.Time         // start of the current run of failures; zero after a success

	// fullHistory starts the copy at the beginning of the log instead of at the latest snapshot.
	fullHistory bool
	end         kafka.EpochOffset // end of the copy so far
	log         string            // path of the copied log file
	target      kafka.Offset      // high watermark in the first response
}

const (
	// fetchPause is the backoff before trying the next controller.
	fetchPause = 100 * time.Millisecond
	// maxSnapshotBytes limits the size of a snapshot. A snapshot of a million partitions is about a tenth of this.
	maxSnapshotBytes = 4 << 30
)

// step sends one Fetch and handles the response.
func (f *metadataFetch) step(ctx context.Context) (done bool, err error) {
	address := f.access.Brokers[f.next%len(f.access.Brokers)]
	part, err := f.fetch(ctx, address, f.end)
	if errcode.CodeOf(err) == errcode.ClusterAuthorizationFailed {
		return false, fmt.Errorf("fetch the metadata log from %s: not authorized: authenticate as a node, a super user of the controllers, or a principal with "+
			"CLUSTER_ACTION on the cluster (%w)", address, err)
	}
	if err != nil {
		return false, f.nextController(ctx, fmt.Errorf("fetch the metadata log from %s: %w", address, err))
	}
	if reported := kafka.LeaderEpoch(part.CurrentLeader.LeaderEpoch); reported > f.epoch {
		f.epoch = reported
		return false, nil // retry with the new leader epoch
	}
	err = errcode.Code(part.ErrorCode).Err()
	if err == nil && part.HighWatermark < 0 {
		// Apache Kafka's LeaderState has no high watermark until a majority has fetched from a new leader. Treating that as an empty log would report all
		// metadata as missing.
		err = errors.New("the controller was just elected and has no high watermark yet")
	}
	if err != nil {
		return false, f.nextController(ctx, fmt.Errorf("fetch the metadata log from %s: %w", address, err))
	}
	f.failing = time.Time{}
	if f.fullHistory {
		f.fullHistory = false
		return false, f.oldest(ctx, address, part)
	}
	switch offered := part.SnapshotID.Epoch >= 0 && part.SnapshotID.EndOffset >= 0; {
	case offered && f.log != "" && f.end.Epoch < f.epoch:
		// A leader offers a snapshot for any epoch before its oldest snapshot, even if it still has the records. The copy holds only committed records, so
		// it can continue in the leader's epoch.
		f.end.Epoch = f.epoch
		return false, nil
	case offered:
		return false, f.snapshot(ctx,
			address, kafka.EpochOffset{Offset: kafka.Offset(part.SnapshotID.EndOffset), Epoch: kafka.LeaderEpoch(part.SnapshotID.Epoch)})
	case part.DivergingEpoch.Epoch >= 0:
		return false, fmt.Errorf("fetch the metadata log from %s: the controller's log no longer contains committed offset %d of epoch %d",
			address, f.end.Offset, f.end.Epoch)
	}
	return f.appendCommitted(part)
}

// nextController switches to the next controller. It returns err once requests have been failing for longer than the timeout.
func (f *metadataFetch) nextController(ctx context.Context, err error) error {
	f.next++
	if f.failing.IsZero() {
		f.failing = time.Now()
	}
	if time.Since(f.failing) > f.access.Timeout || !clock.Sleep(ctx, fetchPause) {
		return err
	}
	return nil
}

// fetch requests the records that follow at.
func (f *metadataFetch) fetch(ctx context.Context, address string, at kafka.EpochOffset) (*kmsg.FetchResponseTopicPartition, error) {
	body, err := f.reader.Read(ctx, address, protocol.MetadataLogQuery{LeaderEpoch: f.epoch, Offset: at.Offset, Epoch: at.Epoch})
	resp, _ := body.(*kmsg.FetchResponse)
	if err == nil {
		err = errcode.Code(resp.ErrorCode).Err()
	}
	if err == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
		err = errors.New("the response does not contain exactly one partition")
	}
	if err != nil {
		return nil, err
	}
	return &resp.Topics[0].Partitions[0], nil
}

// appendCommitted appends the committed batches of a response to the copy.
func (f *metadataFetch) appendCommitted(part *kmsg.FetchResponseTopicPartition) (done bool, err error) {
	high := kafka.Offset(part.HighWatermark)
	if f.target == kafka.NoOffset {
		f.target = high
	}
	n := 0
	for rest := part.RecordBatches; len(rest) > 0; {
		v, after, err := batch.Next(rest)
		if err != nil || v.EndOffset() > high {
			break // truncated at the end of the response, or not committed yet
		}
		if err := v.CheckCRC(); err != nil || v.BaseOffset() != f.end.Offset {
			return false, fmt.Errorf("fetch the metadata log: batch at offset %d (expected offset %d): %w",
				v.BaseOffset(), f.end.Offset, errors.Join(err, errors.New("the batch is corrupt or out of sequence")))
		}
		f.end = kafka.EpochOffset{Offset: v.EndOffset(), Epoch: v.Epoch()}
		n += v.Size()
		rest = after
	}
	if err := f.write(part.RecordBatches[:n]); err != nil {
		return false, err
	}
	return f.end.Offset >= f.target, nil
}

// write appends to the copied log. It does not fsync, because only this process uses the copy.
func (f *metadataFetch) write(data []byte) error {
	if len(data) == 0 {
		return nil
	}
	if f.log == "" {
		first, _, err := batch.Next(data)
		if err != nil {
			return err
		}
		f.log = filepath.Join(f.dir, fmt.Sprintf("%020d.log", first.BaseOffset()))
	}
	return appendFile(f.log, data)
}

func appendFile(path string, data []byte) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}

// snapshot copies a snapshot. Fetching continues at the snapshot's end offset.
func (f *metadataFetch) snapshot(ctx context.Context, address string, id kafka.EpochOffset) error {
	path := filepath.Join(f.dir, snapshot.Name(id))
	if id.Offset <= f.end.Offset || f.log != "" {
		return fmt.Errorf("fetch the metadata log from %s: the controller offered a snapshot at offset %d after the log was fetched up to offset %d: try again",
			address, id.Offset, f.end.Offset)
	}
	for position, size := int64(0), int64(1); position < size; {
		piece, err := f.piece(ctx, address, id, position)
		if err != nil {
			return fmt.Errorf("fetch the snapshot at offset %d from %s: %w", id.Offset, address, err)
		}
		if size = piece.Size; size > maxSnapshotBytes {
			return fmt.Errorf("the snapshot at offset %d from %s is %d bytes, which exceeds the limit of %d", id.Offset, address, size, int64(maxSnapshotBytes))
		}
		if err := appendFile(path, piece.Bytes); err != nil {
			return err
		}
		position += int64(len(piece.Bytes))
	}
	f.end = id
	return nil
}

// piece fetches a non-empty chunk of a snapshot.
func (f *metadataFetch) piece(ctx context.Context, address string, id kafka.EpochOffset, position int64) (*kmsg.FetchSnapshotResponseTopicPartition, error) {
	q := protocol.MetadataLogQuery{LeaderEpoch: f.epoch, Offset: id.Offset, Epoch: id.Epoch, Snapshot: true, Position: position}
	body, err := f.reader.Read(ctx, address, q)
	resp, _ := body.(*kmsg.FetchSnapshotResponse)
	if err == nil {
		err = errcode.Code(resp.ErrorCode).Err()
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the response does not contain exactly one partition")
	}
	partition := &resp.Topics[0].Partitions[0]
	if err := errcode.Code(partition.ErrorCode).Err(); err != nil {
		return nil, err
	}
	if partition.Position != position || len(partition.Bytes) == 0 {
		return nil, fmt.Errorf("received %d bytes at position %d, expected data at position %d", len(partition.Bytes), partition.Position, position)
	}
	return partition, nil
}

// CurrentState returns the committed metadata of the running controllers.
//
// Unstable: CurrentState is exported only for kvorum's own packages.
func CurrentState(ctx context.Context, controllers conn.Access) (*State, error) {
	dir, err := os.MkdirTemp("", "kvorum-metadata-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := Fetch(ctx, controllers, dir); err != nil {
		return nil, err
	}
	metadata, err := Open(dir)
	if err != nil {
		return nil, err
	}
	defer metadata.Close() // opened read-only
	return metadata.StateAt(EndOfLog)
}
