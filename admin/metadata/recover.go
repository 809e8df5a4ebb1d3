package metadata

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/retentionhold"
)

// Recovery creates a new quorum from copies of the metadata after a majority of the controllers has been permanently lost. Every broker has such a
// copy. See docs/internals/design/0011-lost-majority.md.
type Recovery struct {
	// FromBrokers fetches the copy of the running broker with the latest metadata.
	FromBrokers bool
	// Copies are .checkpoint files under their own names, backups, log directories of stopped nodes, and
	// log directories of Apache Kafka brokers, which may be running. They may also be log directories of stopped
	// nodes that have lost their metadata log but not their partitions.
	Copies []string
	// Take selects a copy even if other copies are more recent; "" selects the latest copy.
	Take string
	// ClusterID is the cluster ID to use if no copy records one.
	ClusterID string
	// Controllers lists the new quorum as ID@HOST:PORT:DIRECTORY-ID,... If it is empty, the old quorum's IDs and addresses are used. Controllers whose
	// directories are among Copies then keep their directory IDs, and the others get new ones.
	Controllers string
	// Lost lists unresponsive brokers that the recovery does not wait for.
	Lost []kafka.BrokerID
	// AcceptLoss lets the partitions in RecoveryPlan.Missing start empty.
	AcceptLoss bool
	// To is the output directory. It receives one subdirectory per controller. Format each controller by importing all of them.
	To string
}

// RecoveryPlan describes the input and the outcome of a recovery.
type RecoveryPlan struct {
	ClusterID string         `json:"cluster_id"`
	Copies    []RecoveryCopy `json:"copies"`
	TakenFrom string         `json:"taken_from"`
	// Lost lists the changes that the latest copy has and the selected copy lacks.
	Lost    []Difference     `json:"lost,omitempty"`
	Brokers []RecoveryBroker `json:"brokers"`
	// LastAnswerMs is the last time that any broker received a response from a controller, in Unix milliseconds, or 0 if no broker reports it. No copy
	// contains changes made after that time.
	LastAnswerMs int64 `json:"last_answer_ms,omitempty"`
	// Recovery is the unique ID of this recovery.
	Recovery kafka.UUID `json:"recovery"`
	// NewOffset is the start offset of the new log, and NewEpoch is the epoch before the new quorum's first.
	NewOffset   kafka.Offset      `json:"new_offset"`
	NewEpoch    kafka.LeaderEpoch `json:"new_epoch"`
	Controllers []nodedir.Voter   `json:"controllers"`
	Topics      int               `json:"topics"`
	Partitions  int               `json:"partitions"`
	// Moved counts the partitions whose leader is lost and is replaced by the replica with the longest log.
	Moved int `json:"moved"`
	// Doubtful lists the partitions that may have lost acknowledged records with a lost broker. Offline lists the partitions without a leader.
	Doubtful []string `json:"partitions_in_doubt"`
	Offline  []string `json:"partitions_offline"`
	// Deferred counts the partitions whose leader the new quorum elects by comparing the logs of the replicas.
	Deferred int `json:"deferred"`
	// WithoutMetadata are the log directories that have no metadata log. Their nodes keep their partitions.
	WithoutMetadata []string `json:"directories_without_metadata,omitempty"`
	// Stray are the partitions in those directories whose topics are not in the copy. The broker renames their directories and does not serve them.
	Stray []string `json:"partitions_stray,omitempty"`
	// Relocated are the partitions whose logs are not where the copy has them, usually because they were reassigned or added later. The brokers that
	// have the logs become their replicas.
	Relocated []string `json:"partitions_relocated,omitempty"`
	// Missing are the partitions for which no log was found. They start empty, which needs Recovery.AcceptLoss.
	Missing []string `json:"partitions_missing,omitempty"`
	// Unverified are the stopped brokers whose named directories hold a metadata log but no partitions. The plan assumes
	// that the partitions are intact on the broker's machine. If they are lost, the broker belongs in Recovery.Lost.
	Unverified []kafka.BrokerID `json:"brokers_unverified,omitempty"`
	// WithoutSecrets is true if the copy is a backup that has no users, delegation tokens or sensitive configs.
	WithoutSecrets bool `json:"without_secrets,omitempty"`
	// PausedMirrors are the mirrors that the recovery pauses, because the copy lacks changes that brokers have applied.
	PausedMirrors []string `json:"paused_mirrors,omitempty"`
	// HeldTopics counts the topics whose retention and compaction are suspended until an operator releases them.
	HeldTopics int `json:"held_topics"`
	// Problem explains why the recovery cannot be written yet. It is empty if the recovery can proceed.
	Problem string   `json:"problem,omitempty"`
	Written []string `json:"written,omitempty"`

	refusal      error             // Problem, with its advice
	highestEpoch kafka.LeaderEpoch // highest epoch of any copy or broker
	// selected and latest are the same unless Recovery.Take names an older copy. image is selected with the changes for Relocated.
	selected, latest, image *image.Image
	// committed is selected without the records that its controller did not know to be committed; nil if there are none.
	committed    *image.Image
	bare         []logDirectory
	brokerStates quorumrecovery.Brokers
	ends         logEnds
	// logJumps is the highest number of jumps between a partition's leader epoch in the copy and in a log. jumpedLog describes that log.
	logJumps  int32
	jumpedLog string
	// unplacedLosses is, for a relocated partition, the number of lost or unusable brokers that may have been its replicas and are left out.
	unplacedLosses map[logKey]int
}

// Refusal returns the reason why the recovery cannot be written yet, or nil if it can proceed.
func (p *RecoveryPlan) Refusal() error { return p.refusal }

// Plan reads the copies, and asks the brokers in the latest copy for their metadata offsets. Nothing is written.
func (r *Recovery) Plan(ctx context.Context, access connection.Access) (*RecoveryPlan, error) {
	a := access.Internal()
	plan := &RecoveryPlan{ClusterID: r.ClusterID, Doubtful: []string{}, Offline: []string{}}
	state, err := plan.gather(ctx, a, r)
	if err != nil {
		return nil, err
	}
	if plan.ClusterID == "" {
		return nil, advice.Errorf(advice.NameCluster, "no copy records the cluster ID")
	}
	if plan.Controllers, err = r.controllers(state, plan); err != nil {
		return nil, err
	}
	plan.selected = state.Image
	if err := plan.checkBrokers(ctx, a, r); err != nil {
		return nil, err
	}
	plan.Topics, plan.Partitions = plan.image.TopicCount(), plan.image.PartitionCount()
	plan.HeldTopics = len(retentionhold.PlaceAll(plan.image, retentionhold.QuorumRecovery))
	plan.findStrays()
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return nil, err
	}
	epoch, err := plan.firstEpoch()
	if err != nil {
		return nil, err
	}
	plan.begin(id, epoch)
	return plan, nil
}

// controllers returns the voters of the new quorum.
func (r *Recovery) controllers(state *State, plan *RecoveryPlan) (voters []nodedir.Voter, err error) {
	listener := "CONTROLLER"
	if state.Voters != nil {
		if voters, err = votersOfLog(state.Voters); err != nil {
			return nil, err
		}
		listener = voters[0].Listener
	}
	if r.Controllers != "" {
		named, err := nodedir.ParseVoters(r.Controllers, listener)
		for i := range named {
			if before, ok := voterOf(voters, named[i].ID); ok && before.Host == named[i].Host {
				named[i].Raft = before.Raft
			}
		}
		return named, err
	}
	if len(voters) == 0 {
		return nil, advice.Errorf(advice.NameInitialVoters, "the metadata has kraft.version 0, which does not record the controller addresses")
	}
	for i := range voters {
		if id, ok := plan.survivingDirectory(&voters[i], state.Image); ok {
			voters[i].DirectoryID = id
			continue
		}
		if voters[i].DirectoryID, err = kafka.RandomUUID(rand.Reader); err != nil {
			return nil, err
		}
	}
	return voters, nil
}

// survivingDirectory returns the ID of a controller's metadata log directory, if the operator specified that directory. The new quorum keeps the ID,
// because the broker of a combined node finds its partitions by it.
func (p *RecoveryPlan) survivingDirectory(v *nodedir.Voter, im *image.Image) (kafka.DirectoryID, bool) {
	var registered, replacements []kafka.DirectoryID
	if b := im.Broker(kafka.BrokerID(v.ID)); b != nil {
		registered = b.Directories
	}
	for _, d := range p.bare {
		if d.meta.NodeID == v.ID && d.meta.DirectoryID == v.DirectoryID {
			return v.DirectoryID, true
		}
		if d.meta.NodeID == v.ID && !slices.Contains(registered, d.meta.DirectoryID) {
			replacements = append(replacements, d.meta.DirectoryID)
		}
	}
	if len(replacements) == 1 && !replacements[0].Reserved() { // the disk was replaced after the copy was made
		return replacements[0], true
	}
	return v.DirectoryID, slices.ContainsFunc(p.Copies, func(c RecoveryCopy) bool {
		return c.controller && c.node == v.ID && c.directory == v.DirectoryID
	})
}

// evaluate classifies the brokers and decides whether the selected copy is sufficient.
func (p *RecoveryPlan) evaluate(r *Recovery) {
	last := p.image.At().Offset
	var ahead, missing, denied []kafka.BrokerID
	p.brokerStates = quorumrecovery.Brokers{
		Gone: map[kafka.BrokerID]bool{}, Ahead: map[kafka.BrokerID]bool{}, Fenced: map[kafka.BrokerID]bool{}, Stopped: map[kafka.BrokerID]bool{},
		GivenUp: map[kafka.BrokerID]bool{}, ELR: p.image.ELREnabled(),
	}
	// If a broker has lost its metadata, the copy may be so old that the brokers it shows as fenced have returned since.
	outdated := slices.ContainsFunc(p.Brokers, func(b RecoveryBroker) bool { return b.lostMetadata })
	lost := map[kafka.BrokerID]bool{}
	for _, id := range r.Lost {
		lost[id] = true
	}
	for _, b := range p.Brokers {
		p.brokerStates.Fenced[b.ID], p.brokerStates.Stopped[b.ID] = b.Fenced, b.stopped
		switch {
		case b.denied:
			denied = append(denied, b.ID)
		case b.lostMetadata:
			p.brokerStates.Ahead[b.ID] = true
		case b.Offset > last:
			p.brokerStates.Ahead[b.ID] = true
			ahead = append(ahead, b.ID)
		case b.Offset == kafka.NoOffset:
			p.brokerStates.Gone[b.ID], p.brokerStates.GivenUp[b.ID] = true, lost[b.ID]
			if (!b.Fenced || outdated) && !lost[b.ID] {
				missing = append(missing, b.ID)
			}
		}
	}
	p.refusal, p.Problem, p.PausedMirrors = nil, "", nil
	if p.brokerStates.PausesMirrors() {
		p.PausedMirrors = mirrorstate.Running(p.image)
	}
	switch unrelated := p.unrelatedCopies(); {
	case len(denied) > 0: // without the promises and log ends of these brokers, a recovery could split the cluster or lose records
		p.refusal = errRecoveryDenied(denied)
	case len(unrelated) > 0 && r.Take == "":
		p.refusal = fmt.Errorf("the metadata of %s has another history than the latest copy, %s, probably because controllers have started empty: "+
			"omit the copies of the unwanted cluster and stop its brokers, or select the copy to recover from", strings.Join(unrelated, ", "), p.TakenFrom)
	case len(ahead) > 0 && r.Take == "":
		p.refusal = advice.Errorf(advice.NameBrokers,
			"brokers %v are ahead of the latest copy, which ends at offset %d: specify the log directory of one of them (stop a "+
				"combined node first), or fetch the copy of a running kvorum broker", ahead, last+1)
	case len(missing) > 0:
		p.refusal = advice.Errorf(advice.NameLost,
			"brokers %v are not responding and may be ahead of the latest copy: start them, specify their log directories (stop a broker "+
				"that waits for a controller first), or declare them lost if their disks are lost", missing)
	default:
		return
	}
	p.Problem = p.refusal.Error()
}
