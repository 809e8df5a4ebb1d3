package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/bounded/readall"
	"kvorum/internal/clock"
	"kvorum/internal/jsonfile"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/retentionhold"
	"kvorum/snapshot"
)

// manifestFile stores a recovery's parameters in its output directory, so that an interrupted recovery resumes with the same ones.
const manifestFile = "recovery.json"

// recoveryManifest is the content of manifestFile (docs/internals/formats/recovery.md).
type recoveryManifest struct {
	Recovery    kafka.UUID        `json:"recovery"`
	Epoch       kafka.LeaderEpoch `json:"epoch"`
	Controllers []nodedir.Voter   `json:"controllers"`
	AtMs        int64             `json:"at_ms"`
}

// BegunRecovery returns the ID of the recovery whose output directory is dir.
func BegunRecovery(dir string) (kafka.UUID, error) {
	b, err := readManifest(dir)
	if err == nil && b == nil {
		err = fmt.Errorf("%s is not the output directory of a recovery", dir)
	}
	if err != nil {
		return kafka.ZeroUUID, err
	}
	return b.Recovery, nil
}

// CheckRecoveryDir returns an error if a recovery would reject dir as its output directory.
//
// Unstable: CheckRecoveryDir is exported only for kvorum's own packages.
func CheckRecoveryDir(dir string) error {
	_, err := readManifest(dir)
	return err
}

// readManifest reads a recovery's parameters. It returns nil if dir is empty or does not exist, and an error if dir holds other files.
func readManifest(dir string) (*recoveryManifest, error) {
	b, err := manifestIn(dir)
	if b != nil || err != nil {
		return b, err
	}
	entries, err := os.ReadDir(dir)
	// A recovery that was killed while it wrote its first manifest leaves the temporary file. No broker has promised at that point.
	foreign := func(e fs.DirEntry) bool { return e.Name() != vfs.Temporary(manifestFile) }
	if slices.ContainsFunc(entries, foreign) || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s must be empty, not exist, or be the output directory of a recovery to resume", dir)
	}
	return nil, nil
}

// manifestIn returns nil if no recovery has written to dir.
func manifestIn(dir string) (*recoveryManifest, error) {
	text, err := readall.File(filepath.Join(dir, manifestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	b := new(recoveryManifest)
	if err == nil {
		err = jsonfile.Unmarshal(text, b)
	}
	if err != nil {
		return nil, fmt.Errorf("read the recovery state in %s: %w", dir, err)
	}
	return b, nil
}

func (b *recoveryManifest) write(dir string) error {
	text, err := json.MarshalIndent(b, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil { // it will contain SCRAM credentials
		return err
	}
	return nodedir.WriteFile(filepath.Join(dir, manifestFile), append(text, '\n'))
}

// Run plans the recovery, obtains each broker's promise to follow only the new quorum, and writes a directory for each controller. After a failure,
// run it again with the same output directory. Brokers that have promised stop fetching metadata, so the same copy is selected.
func (r *Recovery) Run(ctx context.Context, access connection.Access) (*RecoveryPlan, error) {
	a := access.Internal()
	b, err := readManifest(r.To)
	if err != nil {
		return nil, err
	}
	plan, err := r.decide(ctx, a)
	if err != nil {
		return nil, err
	}
	if b == nil || plan.abandoned(b) || plan.finished(b) {
		b = &recoveryManifest{plan.Recovery, plan.NewEpoch, plan.Controllers, time.Now().UnixMilli()}
		if err := b.write(r.To); err != nil {
			return nil, err
		}
	}
	clock.Sleep(ctx, plan.silenceLeft())
	if err := takePromises(ctx, a, plan.Brokers, b); err != nil {
		return nil, err
	}
	// Brokers stop fetching metadata once they have promised. Check again for metadata that arrived before that.
	if err := plan.checkBrokers(ctx, a, r); err != nil {
		return nil, err
	}
	if plan.refusal != nil {
		if plan, err = r.decide(ctx, a); err != nil {
			return nil, err
		}
	}
	plan.Controllers, plan.brokerStates.AtMs = b.Controllers, b.AtMs
	plan.begin(b.Recovery, b.Epoch)
	for _, v := range plan.Controllers {
		dir := filepath.Join(r.To, fmt.Sprint(v.ID))
		err := os.RemoveAll(dir) // an earlier attempt may have left a partial directory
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

// abandoned reports whether some brokers could take part in recovery b but none does. The recovery was then abandoned, or it failed before the first
// promise.
func (p *RecoveryPlan) abandoned(b *recoveryManifest) bool {
	able, takes := false, false
	for _, broker := range p.Brokers {
		able = able || broker.answer != nil
		takes = takes || broker.answer != nil && broker.answer.Promise.Recovery == b.Recovery
	}
	return able && !takes
}

// finished reports whether a log or a copy already has the epochs of recovery b. Resuming b would then use those epochs twice.
func (p *RecoveryPlan) finished(b *recoveryManifest) bool {
	return p.logJumps >= p.jumpsTo(b.Epoch) || slices.ContainsFunc(p.Copies, func(c RecoveryCopy) bool { return c.LastEpoch >= b.Epoch })
}

// decide is like Plan, but returns the plan's refusal as an error.
func (r *Recovery) decide(ctx context.Context, a conn.Access) (*RecoveryPlan, error) {
	plan, err := r.Plan(ctx, a)
	if err == nil {
		err = plan.refusal
	}
	return plan, err
}

// silenceLeft returns how much longer the brokers must go without a controller response before they give a promise.
func (p *RecoveryPlan) silenceLeft() (left time.Duration) {
	for _, b := range p.Brokers {
		if b.answer != nil && !b.answer.Promise.Held() {
			left = max(left, quorumrecovery.MinSilence+brokerPollInterval-time.Duration(b.answer.SilentMs)*time.Millisecond)
		}
	}
	return left
}

// takePromises obtains a promise from every kvorum broker that responded. Requiring all of them ensures that at most one of two concurrent recoveries
// succeeds.
func takePromises(ctx context.Context, a conn.Access, brokers []RecoveryBroker, b *recoveryManifest) error {
	var rejected []error
	for _, broker := range brokers {
		if broker.answer == nil {
			continue
		}
		q := quorumrecovery.Request{Do: quorumrecovery.Give, Recovery: b.Recovery, Epoch: b.Epoch}
		if _, _, err := sendRecovery(ctx, a, broker.address, q); err != nil {
			rejected = append(rejected, fmt.Errorf("broker %d: %w", broker.ID, err))
		}
	}
	if len(rejected) > 0 {
		return advice.Errorf(advice.GiveUpRecovery, "no controller directory was written, because not all brokers joined recovery %s: %w", b.Recovery,
			errors.Join(rejected...))
	}
	return nil
}

// write creates a directory in Apache Kafka's controller format, with a log that starts with a snapshot. The snapshot is the same for all
// controllers. meta.properties is written last.
func (p *RecoveryPlan) write(dir string, v nodedir.Voter, b *recoveryManifest) error {
	metadata := filepath.Join(dir, nodedir.MetadataDir)
	if err := os.MkdirAll(metadata, vfs.RestrictedDir); err != nil {
		return err
	}
	id := kafka.EpochOffset{Offset: p.NewOffset, Epoch: p.NewEpoch}
	if len(p.Written) == 0 || os.Link(filepath.Join(p.Written[0], nodedir.MetadataDir, snapshot.Name(id)), filepath.Join(metadata, snapshot.Name(id))) != nil {
		voters := (&nodedir.Identity{Voters: p.Controllers}).KRaftVoters()
		header := snapshot.Header{
			LastContainedLogTimestampMs: p.image.At().TimestampMs, KRaftVersion: &record.KRaftVersion{KRaftVersion: 1}, Voters: &voters,
		}
		// Even the latest copy can lack a change of retention that only the lost nodes had, so every recovery holds the topics.
		held, err := retentionhold.WithAllHeld(p.image, retentionhold.QuorumRecovery)
		if err == nil {
			held, err = withProducerIDs(held)
		}
		if err == nil {
			held, err = p.withNewHistory(held)
		}
		if err != nil {
			return err
		}
		if err := writeRecords(metadata, id, header, held, b.AtMs, p.carry); err != nil {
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

// carry returns the version of a record that the new quorum starts with, or nil if the record is dropped.
func (p *RecoveryPlan) carry(r record.Record) record.Record {
	return p.brokerStates.Carry(r, func(old *record.PartitionRecord) *record.PartitionRecord {
		next, _, _ := p.partition(old)
		return next
	})
}
