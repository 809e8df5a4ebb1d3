package metadata

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"kvorum/admin/advice"
	"kvorum/admin/internal/localdir"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
)

// resolveVoters determines the voters, and checks that the sources are a majority of them and that this node is one of them.
//
// With kraft.version 1, the voters come from the last KRaftVoters record. With kraft.version 0, they come from the configuration, and the import
// appends the records of Apache Kafka's upgrade to kraft.version 1, because kvorum brokers use those records to find the controllers. The appended
// records get a new epoch above all old ones, so a broker that fetched different, uncommitted records at that offset truncates them.
func (i *Import) resolveVoters(p *ImportPlan, sources []*source, state *State) error {
	var err error
	if state.KRaftVersion > 0 {
		p.Voters, err = votersOfLog(state.Voters)
	} else {
		p.Voters, err = i.staticVoters(sources, p.taken)
	}
	if err != nil {
		return err
	}
	if err := checkMajority(p.Voters, sources); err != nil {
		return err
	}
	if _, ok := voterOf(p.Voters, i.NodeID); !ok {
		return fmt.Errorf("node %d is not one of the voters %v of the imported quorum: node.id must not change",
			i.NodeID, voterIDs(p.Voters))
	}
	if state.KRaftVersion > 0 {
		return nil
	}
	voters := (&nodedir.Identity{Voters: p.Voters}).KRaftVoters()
	p.upgrade, err = batchAfter(p.EndOffset, p.EpochBase, state.Image.At().TimestampMs, &record.KRaftVersion{KRaftVersion: 1}, &voters)
	p.Notes = append(p.Notes, fmt.Sprintf("the log has kraft.version 0: kraft.version 1 and the voters are written at offset %d, epoch %d",
		p.EndOffset, p.EpochBase))
	return err
}

func votersOfLog(set *record.KRaftVoters) ([]nodedir.Voter, error) {
	if set == nil || len(set.Voters) == 0 {
		return nil, errors.New("the log has kraft.version 1 but no voters")
	}
	var out []nodedir.Voter
	for _, v := range set.Voters {
		if len(v.Endpoints) == 0 {
			return nil, fmt.Errorf("controller %d has no endpoint in the log", v.VoterID)
		}
		e := v.Endpoints[0]
		known := nodedir.Voter{ID: v.VoterID, DirectoryID: v.VoterDirectoryID, Host: e.Host, Port: e.Port, Listener: e.Name}
		for _, e := range v.Endpoints {
			if e.Name == record.RaftListener {
				known.Raft = kafka.HostPort(e.Host, e.Port)
			}
		}
		out = append(out, known)
	}
	return out, nil
}

// staticVoters returns the voters of a quorum with kraft.version 0. The IDs must match quorum-state, the addresses come from the configuration, and
// the directory IDs come from the sources or from i.Controllers.
func (i *Import) staticVoters(sources []*source, taken *source) ([]nodedir.Voter, error) {
	const remedy = "set controller.quorum.voters to its previous value, or specify all controllers"
	voters := slices.Clone(i.Controllers)
	if len(voters) == 0 {
		for _, v := range i.StaticVoters {
			voters = append(voters, nodedir.Voter{ID: v.ID, Host: v.Host, Port: v.Port, Listener: i.Listener})
		}
	}
	if len(voters) == 0 {
		return nil, advice.Errorf(advice.NameInitialVoters, "the log has kraft.version 0, which does not record the controller addresses: "+remedy)
	}
	slices.SortFunc(voters, func(a, b nodedir.Voter) int { return int(a.ID) - int(b.ID) })
	known := slices.Sorted(slices.Values(taken.staticIDs))
	if len(known) > 0 && !slices.Equal(known, voterIDs(voters)) {
		return nil, advice.Errorf(advice.NameInitialVoters, "the old quorum had the controllers %v, but %v are configured: %s", known, voterIDs(voters), remedy)
	}
	for n := range voters {
		v := &voters[n]
		for _, s := range sources {
			if s.meta.NodeID == v.ID && v.DirectoryID.IsZero() {
				v.DirectoryID = s.meta.DirectoryID
			}
		}
		if v.DirectoryID.Reserved() {
			return nil, advice.Errorf(advice.NameInitialVoters,
				"the directory ID of controller %d is unknown, because a log with kraft.version 0 does not record it: import that "+
					"controller's directory too (Apache Kafka 3.7 or later must have run on it), or specify all controllers", v.ID)
		}
	}
	return voters, nil
}

// checkMajority returns an error unless the sources are a majority of the voters. Every committed record is on at least one member of any majority,
// but a minority may lack the latest records.
func checkMajority(voters []nodedir.Voter, sources []*source) error {
	for _, s := range sources {
		v, ok := voterOf(voters, s.meta.NodeID)
		if !ok {
			return fmt.Errorf("%s belongs to node %d, which is not one of the voters %v: omit it from the sources", s.dir, s.meta.NodeID, voterIDs(voters))
		}
		if !s.meta.DirectoryID.IsZero() && v.DirectoryID != s.meta.DirectoryID {
			return fmt.Errorf("%s has directory ID %s, but the quorum has controller %d with directory ID %s: this directory was replaced, so omit it from the sources",
				s.dir, s.meta.DirectoryID, v.ID, v.DirectoryID)
		}
	}
	if need := len(voters)/2 + 1; len(sources) < need {
		return fmt.Errorf("%d of the controllers %v is not a majority, so the latest records may exist only on the others: specify the directories of at least "+
			"%d controllers",
			len(sources), voterIDs(voters), need)
	}
	return nil
}

func voterOf(voters []nodedir.Voter, id kafka.NodeID) (nodedir.Voter, bool) {
	for _, v := range voters {
		if v.ID == id {
			return v, true
		}
	}
	return nodedir.Voter{}, false
}

func voterIDs(voters []nodedir.Voter) (ids []kafka.NodeID) {
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return ids
}

// writeIdentity writes the identity file that kvorum needs in addition to meta.properties. It has no bootstrap records, because an imported log
// already contains them.
func (i *Import) writeIdentity(p *ImportPlan, dir string) error {
	instance, err := localdir.RandomInstance(rand.Reader)
	if err != nil {
		return err
	}
	return nodedir.WriteIdentity(dir, &nodedir.Identity{Instance: instance, Voters: p.Voters, Bootstrap: [][]byte{}, EpochBase: p.EpochBase})
}

// randomDirectory creates a log directory and returns a random ID for it.
func randomDirectory(dir string) (kafka.DirectoryID, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return kafka.ZeroUUID, fmt.Errorf("create log directory: %w", err)
	}
	return kafka.RandomUUID(rand.Reader)
}

// moveInto durably renames a finished directory to its final name. It removes the files that formatting left there; checkNoMetadataLog has verified that
// there are no others.
func moveInto(from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, filepath.Dir(to))
}
