package replica

import (
	"context"
	stderrors "errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// copying fills the copy of a damaged log from the leader of one epoch.
type copying struct {
	ps       *Partitions
	p        *Partition
	remedy   core.Remedy
	source   kafka.BrokerID
	link     Link
	log      *storage.Log // the copy
	follower *core.Follower
	mending  core.Mending // of core.Instead
	// committed says that the copy had all that the last answer said to be committed.
	committed bool
}

// errRepairFull gives a copy up.
var errRepairFull = stderrors.New("its log directory has too little room left for a copy")

// errRepairWaits is errRepairFull for a copy that was fetched as the replica and has all
// that is committed: the replica may be in sync by it, and have those records nowhere else.
var errRepairWaits = stderrors.New("its log directory has too little room left; the copy waits for some")

// newCopying connects to the leader of a partition. The caller closes the link.
func (ps *Partitions) newCopying(ctx context.Context, p *Partition, remedy core.Remedy) (*copying, error) {
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	if state == nil || state.Leader < 0 || state.Leader == ps.self {
		return nil, errElected
	}
	l, err := ps.copyOf(p)
	if err != nil {
		return nil, err
	}
	link, err := ps.dial(ctx, state.Leader)
	if err != nil {
		return nil, err
	}
	return &copying{ps: ps, p: p, remedy: remedy, source: state.Leader, link: link, log: l, follower: core.NewFollower(state.LeaderEpoch)}, nil
}

// copyOf is the copy beside a partition's log, which is made if there is none that can be
// used.
func (ps *Partitions) copyOf(p *Partition) (*storage.Log, error) {
	if ps.dirs.Repairing(p.name) {
		l, err := ps.dirs.Future(p.name) // reads it after a start: nobody waits for that
		if err == nil && l.Err() == nil && l.TopicID() == p.topicID {
			return l, nil
		}
		ps.dropCopy(p)
	}
	p.role.Lock()
	defer p.role.Unlock()
	if _, other := ps.dirs.FutureIn(p.name); other || p.fault() != nil && !p.lost() {
		return nil, fmt.Errorf("partition %s is moved, or has left", p.name)
	}
	if err := ps.dirs.BeginRepair(p.name, p.topicID); err != nil {
		return nil, err
	}
	return ps.dirs.Future(p.name)
}

func (c *copying) ask(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := clock.WithPatience(ctx, c.ps.rules.Timeout)
	defer cancel()
	return c.link.Do(ctx, req)
}

// fetch takes one answer of the leader and returns how many bytes of records it had.
func (c *copying) fetch(ctx context.Context) (int, error) {
	asked, ok := c.follower.Ask(positionOf(c.log))
	if !ok {
		return 0, errElected
	}
	req, err := c.request(asked)
	if err != nil {
		return 0, err
	}
	resp, err := c.ask(ctx, req)
	if err != nil {
		return 0, err
	}
	a, records, err := c.read(ctx, resp)
	if err != nil {
		return 0, err
	}
	d, ok := c.follower.Take(asked, a, positionOf(c.log), epochEndsOf(c.log))
	if !ok {
		return 0, errElected
	}
	if !c.log.RoomFor(storage.Moves, len(records)) {
		if c.remedy == core.Instead && c.log.LogEnd() >= a.HighWatermark {
			return 0, errRepairWaits
		}
		return 0, errRepairFull
	}
	if err := c.do(d, records); err != nil {
		return 0, err
	}
	if a.OutOfRange || a.Diverging.Epoch != kafka.NoEpoch {
		c.committed = false // it was cut, perhaps not far enough yet
		return 0, nil
	}
	c.committed = c.log.LogEnd() >= a.HighWatermark
	return len(records), c.mend(ctx)
}

// request asks for what follows the copy: as a consumer while the log beside it follows,
// as the replica if there is none that does.
func (c *copying) request(asked core.Ask) (*kmsg.FetchRequest, error) {
	req, rules := kmsg.NewPtrFetchRequest(), &c.ps.rules
	req.ReplicaID = int32(Consumer)
	if c.remedy == core.Instead {
		epoch := c.ps.brokerEpoch()
		if epoch == kafka.NoBrokerEpoch {
			return nil, errors.New(errors.StaleBrokerEpoch, "the broker is not registered")
		}
		req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = int32(c.ps.self), int32(c.ps.self), int64(epoch)
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(rules.MaxWait.Milliseconds()), rules.MinBytes, rules.MaxBytes
	t, p := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	t.Topic, t.TopicID = c.p.name.Topic, c.p.topicID
	p.Partition, p.PartitionMaxBytes, p.FetchOffset = int32(c.p.name.Partition), rules.MaxBytes, int64(asked.Offset)
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = int32(asked.LeaderEpoch), int32(asked.LastEpoch)
	if c.remedy == core.Instead {
		p.LogStartOffset = int64(c.log.LogStart())
	}
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req, nil
}

// read takes the answer for one partition.
func (c *copying) read(ctx context.Context, resp kmsg.Response) (core.Answer, []byte, error) {
	answer, ok := resp.(*kmsg.FetchResponse)
	if !ok || answer.Version < byTopicID || answer.ErrorCode == 0 && (len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1) {
		return core.Answer{}, nil, fmt.Errorf("the answer to a Fetch of one partition is not one of version %d for one partition", byTopicID)
	}
	if err := errors.Code(answer.ErrorCode).Err(); err != nil {
		return core.Answer{}, nil, fmt.Errorf("the fetch is refused: %w", err)
	}
	p := &answer.Topics[0].Partitions[0]
	switch code := errors.Code(p.ErrorCode); code {
	case errors.None:
		return answerOf(p), p.RecordBatches, nil
	case errors.OffsetOutOfRange:
		a, err := c.ps.bounds(c.p.name, c.follower.Epoch(), func(req kmsg.Request) (kmsg.Response, error) { return c.ask(ctx, req) })
		if err == nil && !a.OutOfRange {
			err = fmt.Errorf("the leader, broker %d, does not say where its log begins", c.source)
		}
		return a, nil, err
	case errors.FencedLeaderEpoch, errors.UnknownLeaderEpoch, errors.NotLeaderOrFollower:
		return core.Answer{}, nil, errElected
	default:
		return core.Answer{}, nil, fmt.Errorf("broker %d, the leader, refuses the fetch: %w", c.source, code.Err())
	}
}

// do changes the copy.
func (c *copying) do(d core.Deed, records []byte) error {
	if err := c.ps.backstop.preserve(c.log, d.To, d.Discards); err != nil {
		return err
	}
	if err := change(c.log, d, records, c.ps.clock.Now().UnixMilli()); err != nil {
		return err
	}
	c.log.SetHighWatermark(d.HighWatermark)
	if d.LogStart > c.log.LogStart() && d.LogStart <= c.log.HighWatermark() {
		_, err := c.log.DeleteRecordsTo(d.LogStart)
		return err
	}
	return nil
}

// mend finds out to where a copy must reach that is fetched instead of a log.
func (c *copying) mend(ctx context.Context) error {
	if c.remedy != core.Instead {
		return nil
	}
	if c.mending.Fetched(); !c.mending.Asks() {
		return nil
	}
	end, ok, err := c.ps.listOffset(c.p.name, c.follower.Epoch(), Latest,
		func(req kmsg.Request) (kmsg.Response, error) { return c.ask(ctx, req) })
	if err == nil && ok {
		c.mending.LeaderEnd(end)
	}
	return err
}

// whole reports whether the exchange may be tried.
func (c *copying) whole() bool {
	if c.remedy == core.Instead {
		return c.mending.Whole(c.log.LogEnd())
	}
	return c.committed && !c.ps.dirs.BeingCleaned(c.p.Log())
}

// exchange puts the copy in its log's place. It is not done where the partition has
// changed its role, or its log has more after the copy's end than can be added now.
func (c *copying) exchange() (bool, error) {
	if err := c.log.Flush(); err != nil { // so that little is left for when others wait
		return false, err
	}
	if c.remedy == core.Instead {
		return c.exchangeLost()
	}
	p, dirs := c.p, c.ps.dirs
	p.role.Lock()
	defer p.role.Unlock()
	if epoch, leads := p.LeaderEpoch(); leads || epoch != c.follower.Epoch() || p.fault() != nil || !dirs.Repairing(p.name) {
		return false, errElected
	}
	if ends, err := c.addTail(p.Log()); !ends || err != nil {
		return false, err
	}
	l, err := dirs.FinishMove(p.name)
	if l != nil {
		p.mu.Lock()
		p.switchLog(l)
		p.mu.Unlock()
	}
	return err == nil, err
}

// exchangeLost is exchange where no log could be opened.
func (c *copying) exchangeLost() (bool, error) {
	p := c.p
	tail, err := c.ps.dirs.UnreadableTail(c.log)
	if err == nil {
		err = c.ps.backstop.preserveTail(tail, core.CommitmentFrom(tail.Start, tail.HighWatermark))
	}
	if err != nil {
		return false, err
	}
	p.role.Lock()
	if !p.lost() || !c.ps.dirs.Repairing(p.name) {
		p.role.Unlock()
		return false, errElected
	}
	l, err := c.ps.dirs.FinishRepair(p.name)
	p.role.Unlock() // so that no request waits while the partition takes up its role
	if err != nil {
		return false, err
	}
	c.ps.Reopened(l)
	return true, nil
}

// maxTail is how much is copied from the damaged log while its fetches wait, in bytes.
const maxTail = 8 * moveChunk

// addTail gives the copy what the log has after it, and reports whether both end there.
func (c *copying) addTail(l *storage.Log) (bool, error) {
	// A log that has diverged is not replaced. Its fetcher truncates it first, and sets the records aside.
	if end := l.LogEnd(); end > max(l.LogStart(), c.log.LogStart()) && end <= c.log.LogEnd() &&
		!core.TailFits(core.Position{LastEpoch: c.log.EpochAt(end - 1)}, l.EpochAt(end-1)) {
		return false, nil
	}
	for added := 0; c.log.LogEnd() < l.LogEnd(); {
		at := positionOf(c.log)
		if added > maxTail || !core.TailFits(at, l.EpochAt(at.End-1)) {
			return false, nil
		}
		records, err := readChunk(l, at.End)
		if err != nil || len(records) == 0 {
			return false, err
		}
		if err := appendTo(c.log, records, c.ps.clock.Now().UnixMilli()); err != nil {
			return false, err
		}
		added += len(records)
	}
	return true, nil
}
