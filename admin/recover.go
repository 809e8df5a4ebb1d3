package admin

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
)

// Recovery begins a new quorum with what copies of the metadata have, where a majority of the
// controllers is lost for good. Every broker has such a copy. See
// docs/internals/design/0011-lost-majority.md.
type Recovery struct {
	// FromBrokers has the broker that knows most give its copy.
	FromBrokers bool
	// Copies are .checkpoint files under their own names, backups, log directories of stopped nodes, and
	// log directories of Apache Kafka brokers, which may be running. They may also be log directories of stopped
	// nodes that have lost their metadata log but not their partitions.
	Copies []string
	// Take is the copy that is taken though others know more; "" for the one that knows most.
	Take string
	// ClusterID is that of copies that do not say it.
	ClusterID string
	// Controllers are the new quorum, as ID@HOST:PORT:DIRECTORY-ID,...; empty for the ids and
	// addresses of the old one. Those whose directories are among Copies keep them, others get new ones.
	Controllers string
	// Lost are brokers that do not answer, and that nobody waits for.
	Lost []kafka.BrokerID
	// To is where a directory is written for each controller, which is formatted by importing all.
	To string
}

// RecoveryPlan is what a recovery takes, and what becomes of it.
type RecoveryPlan struct {
	ClusterID string         `json:"cluster_id"`
	Copies    []RecoveryCopy `json:"copies"`
	TakenFrom string         `json:"taken_from"`
	// Lost is what the copy that knows most has, and the one that is taken has not.
	Lost    []Difference     `json:"lost,omitempty"`
	Brokers []RecoveryBroker `json:"brokers"`
	// LastAnswerMs is when a controller has answered a broker last, in milliseconds since 1970. What the
	// controllers have decided after that no copy has. 0: no broker says it.
	LastAnswerMs int64 `json:"last_answer_ms,omitempty"`
	// Recovery tells this recovery from others.
	Recovery kafka.UUID `json:"recovery"`
	// NewOffset is where the new log begins, NewEpoch the epoch before its own.
	NewOffset   kafka.Offset      `json:"new_offset"`
	NewEpoch    kafka.LeaderEpoch `json:"new_epoch"`
	Controllers []nodedir.Voter   `json:"controllers"`
	Topics      int               `json:"topics"`
	Partitions  int               `json:"partitions"`
	// Moved is how many partitions are led by the replica with the longest log, as their leader is lost.
	Moved int `json:"moved"`
	// Doubtful are partitions of which acknowledged records may be lost, with a broker that is; Offline
	// are those without a leader.
	Doubtful []string `json:"partitions_in_doubt"`
	Offline  []string `json:"partitions_offline"`
	// Deferred counts the partitions whose leader the new quorum elects by comparing the logs of the replicas.
	Deferred int `json:"deferred"`
	// WithoutMetadata are the log directories that have no metadata log. Their nodes keep their partitions.
	WithoutMetadata []string `json:"directories_without_metadata,omitempty"`
	// Stray are the partitions in those directories that the copy does not assign to their node. The broker renames
	// their directories and does not serve them.
	Stray []string `json:"partitions_stray,omitempty"`
	// Unverified are the stopped brokers whose named directories hold a metadata log but no partitions. The plan assumes
	// that the partitions are intact on the broker's machine. If they are lost, the broker belongs in Recovery.Lost.
	Unverified []kafka.BrokerID `json:"brokers_unverified,omitempty"`
	// WithoutSecrets is true if the copy is a backup that has no users, delegation tokens or sensitive configs.
	WithoutSecrets bool `json:"without_secrets,omitempty"`
	// Problem says why nothing can be written yet, "" if it can.
	Problem string   `json:"problem,omitempty"`
	Written []string `json:"written,omitempty"`

	refusal error             // Problem, with its advice
	heard   kafka.LeaderEpoch // the highest of any copy or broker
	image   *image.Image
	// committed is image without the records that its controller did not know to be committed; nil if there are none.
	committed *image.Image
	bare      []bareDirectory
	odd       recovery.Brokers
	ends      logEnds
}

// Refusal is why nothing can be written yet, nil if it can.
func (p *RecoveryPlan) Refusal() error { return p.refusal }

// Plan reads the copies, and asks the brokers in the latest copy for their metadata offsets. Nothing is written.
func (r *Recovery) Plan(ctx context.Context, a Access) (*RecoveryPlan, error) {
	plan := &RecoveryPlan{ClusterID: r.ClusterID, Doubtful: []string{}, Offline: []string{}}
	state, err := plan.gather(ctx, a, r)
	if err != nil {
		return nil, err
	}
	if plan.ClusterID == "" {
		return nil, advise(NameCluster, "no copy says which cluster it is of")
	}
	if plan.Controllers, err = r.controllers(state, plan); err != nil {
		return nil, err
	}
	plan.image = state.Image
	plan.Topics, plan.Partitions = plan.image.TopicCount(), plan.image.PartitionCount()
	plan.findStrays()
	plan.look(ctx, a, r)
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return nil, err
	}
	if plan.heard > math.MaxInt32-4*recovery.Jump {
		return nil, fmt.Errorf("epoch %d leaves no room for later ones", plan.heard)
	}
	plan.begin(id, plan.heard+recovery.Jump)
	return plan, nil
}

func (p *RecoveryPlan) begin(id kafka.UUID, epoch kafka.LeaderEpoch) {
	p.Recovery, p.NewEpoch, p.NewOffset = id, epoch, recovery.Begin(p.image.At().Offset+1, id)
}

// controllers are those of the new quorum.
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
		return nil, advise(NameInitialVoters, "the metadata has kraft.version 0, which says nothing of where the controllers are")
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

// survivingDirectory returns the id of a controller's metadata log directory, if the operator named that directory.
// The new quorum keeps the id, because the broker of a combined node finds its partitions by it.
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

// judge says whether the copy that is taken will do.
func (p *RecoveryPlan) judge(r *Recovery) {
	last := p.image.At().Offset
	var ahead, missing []kafka.BrokerID
	p.odd = recovery.Brokers{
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
		p.odd.Fenced[b.ID], p.odd.Stopped[b.ID] = b.Fenced, b.stopped
		switch {
		case b.lostMetadata:
			p.odd.Ahead[b.ID] = true
		case b.Offset > last:
			p.odd.Ahead[b.ID] = true
			ahead = append(ahead, b.ID)
		case b.Offset == kafka.NoOffset:
			p.odd.Gone[b.ID], p.odd.GivenUp[b.ID] = true, lost[b.ID]
			if (!b.Fenced || outdated) && !lost[b.ID] {
				missing = append(missing, b.ID)
			}
		}
	}
	p.refusal, p.Problem = nil, ""
	switch {
	case len(ahead) > 0 && r.Take == "":
		p.refusal = advise(NameBrokers, "brokers %v are ahead of the latest copy, which ends at offset %d: name the log directory of one of them "+
			"(stop a combined node first), or fetch the copy of a running kvorum broker", ahead, last+1)
	case len(missing) > 0:
		p.refusal = advise(NameLost, "brokers %v do not respond, and may be ahead of the latest copy: start them, "+
			"name their log directories, or give them up if their disks are lost", missing)
	default:
		return
	}
	p.Problem = p.refusal.Error()
}
