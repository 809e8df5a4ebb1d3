package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/broker/recovery"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/snapshot"
)

// begunFile says in the directory that a recovery writes what it has begun with, so that who was
// interrupted goes on with the same.
const begunFile = "recovery.json"

// begun is its content (docs/internals/formats/recovery.md).
type begun struct {
	Recovery    kafka.UUID        `json:"recovery"`
	Epoch       kafka.LeaderEpoch `json:"epoch"`
	Controllers []nodedir.Voter   `json:"controllers"`
	AtMs        int64             `json:"at_ms"`
}

// BegunRecovery is the id of the recovery that writes a directory.
func BegunRecovery(dir string) (kafka.UUID, error) {
	b, err := readBegun(dir)
	if err == nil && b == nil {
		err = fmt.Errorf("%s is of no recovery", dir)
	}
	if err != nil {
		return kafka.ZeroUUID, err
	}
	return b.Recovery, nil
}

// readBegun is nil for a directory that is new or empty.
func readBegun(dir string) (*begun, error) {
	b, err := begunIn(dir)
	if b != nil || err != nil {
		return b, err
	}
	if entries, err := os.ReadDir(dir); len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s must be an empty directory or a new one, or that of a recovery that goes on", dir)
	}
	return nil, nil
}

// begunIn is nil for a directory that no recovery has written.
func begunIn(dir string) (*begun, error) {
	text, err := os.ReadFile(filepath.Join(dir, begunFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	b := new(begun)
	if err == nil {
		err = json.Unmarshal(text, b)
	}
	if err != nil {
		return nil, fmt.Errorf("read what the recovery in %s has begun with: %w", dir, err)
	}
	return b, nil
}

func (b *begun) write(dir string) error {
	text, err := json.MarshalIndent(b, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil { // hashed passwords will be in it
		return err
	}
	return nodedir.WriteFile(filepath.Join(dir, begunFile), append(text, '\n'))
}

// Run plans, has the brokers promise to follow nobody but the new quorum, and writes a directory
// for each controller. After a failure it can be run again with the same directory: brokers that
// have promised something stand still, so that the choice is the same.
func (r *Recovery) Run(ctx context.Context, a Access) (*RecoveryPlan, error) {
	b, err := readBegun(r.To)
	if err != nil {
		return nil, err
	}
	plan, err := r.decide(ctx, a)
	if err != nil {
		return nil, err
	}
	if b == nil || plan.forgets(b) {
		b = &begun{plan.Recovery, plan.NewEpoch, plan.Controllers, time.Now().UnixMilli()}
		if err := b.write(r.To); err != nil {
			return nil, err
		}
	}
	clock.Rest(ctx, plan.silenceLeft())
	if err := a.takePromises(ctx, plan.Brokers, b); err != nil {
		return nil, err
	}
	// Brokers that have promised learn nothing any more. What came in between counts.
	if plan.look(ctx, a, r); plan.refusal != nil {
		if plan, err = r.decide(ctx, a); err != nil {
			return nil, err
		}
	}
	plan.Controllers = b.Controllers
	plan.begin(b.Recovery, b.Epoch)
	for _, v := range plan.Controllers {
		dir := filepath.Join(r.To, fmt.Sprint(v.ID))
		err := os.RemoveAll(dir) // a part of it, if this is not the first time
		if err == nil {
			err = plan.write(dir, v, b)
		}
		if err != nil {
			return nil, fmt.Errorf("write the directory of controller %d: %w", v.ID, err)
		}
		plan.Written = append(plan.Written, dir)
	}
	return plan, nil
}

// forgets reports whether there are brokers that could take part in a recovery, and none does: it
// was given up, or has not come so far.
func (p *RecoveryPlan) forgets(b *begun) bool {
	able, takes := false, false
	for _, broker := range p.Brokers {
		able = able || broker.answer != nil
		takes = takes || broker.answer != nil && broker.answer.Promise.Recovery == b.Recovery
	}
	return able && !takes
}

// decide is Plan, and its refusal an error.
func (r *Recovery) decide(ctx context.Context, a Access) (*RecoveryPlan, error) {
	plan, err := r.Plan(ctx, a)
	if err == nil {
		err = plan.refusal
	}
	return plan, err
}

// silenceLeft is how long brokers want to hear nothing of controllers still before they promise anything.
func (p *RecoveryPlan) silenceLeft() (left time.Duration) {
	for _, b := range p.Brokers {
		if b.answer != nil && !b.answer.Promise.Held() {
			left = max(left, recovery.MinSilence+copyPause-time.Duration(b.answer.SilentMs)*time.Millisecond)
		}
	}
	return left
}

// takePromises has all brokers of kvorum's that answer take part. Of two recoveries at once one does not
// get them all, and none may.
func (a Access) takePromises(ctx context.Context, brokers []RecoveryBroker, b *begun) error {
	var refused []error
	for _, broker := range brokers {
		if broker.answer == nil {
			continue
		}
		q := recovery.Question{Do: recovery.Give, Recovery: b.Recovery, Epoch: b.Epoch}
		if _, _, err := a.askRecovery(ctx, broker.address, q); err != nil {
			refused = append(refused, fmt.Errorf("broker %d: %w", broker.ID, err))
		}
	}
	if len(refused) > 0 {
		return advise(GiveUpRecovery, "no controller's directory is written, as not all brokers take part in recovery %s: %w", b.Recovery,
			errors.Join(refused...))
	}
	return nil
}

// write makes a directory as a controller of Apache's has it whose log begins with a snapshot, which is
// the same for all; meta.properties is written last.
func (p *RecoveryPlan) write(dir string, v nodedir.Voter, b *begun) error {
	metadata := filepath.Join(dir, nodedir.MetadataDir)
	if err := os.MkdirAll(metadata, 0o755); err != nil {
		return err
	}
	id := kafka.EpochOffset{Offset: p.NewOffset, Epoch: p.NewEpoch}
	if len(p.Written) == 0 || os.Link(filepath.Join(p.Written[0], nodedir.MetadataDir, snapshot.Name(id)), filepath.Join(metadata, snapshot.Name(id))) != nil {
		voters := (&nodedir.Identity{Voters: p.Controllers}).KRaftVoters()
		header := snapshot.Header{
			LastContainedLogTimestampMs: p.image.At().TimestampMs, KRaftVersion: &record.KRaftVersion{KRaftVersion: 1}, Voters: &voters,
		}
		if err := writeRecords(metadata, id, header, p.image, b.AtMs, p.carry); err != nil {
			return err
		}
	}
	if err := nodedir.WriteFile(filepath.Join(metadata, nodedir.QuorumStateFile), quorumStateText(p.NewEpoch)); err != nil {
		return err
	}
	if err := b.write(dir); err != nil {
		return err
	}
	return nodedir.WriteMeta(dir, &nodedir.MetaProperties{Version: 1, ClusterID: p.ClusterID, NodeID: v.ID, DirectoryID: v.DirectoryID})
}

// carry is a record as the new quorum begins with it, nil for none.
func (p *RecoveryPlan) carry(r record.Record) record.Record {
	return p.odd.Carry(r, func(old *record.PartitionRecord) *record.PartitionRecord {
		next, _, _ := p.partition(old)
		return next
	})
}
