package migration

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/plural"
	"kvorum/migration/convert"
	"kvorum/migration/znode"
)

// Severity describes how a finding affects a migration.
type Severity string

const (
	// Blocker findings prevent the migration or would cause it to lose metadata.
	Blocker Severity = "blocker"
	// Later findings do not prevent the migration to kvorum controllers, but they prevent the later switch to kvorum brokers.
	Later Severity = "later"
	// Note findings are informational.
	Note Severity = "note"
)

// Finding is a problem or notice reported by a plan.
type Finding struct {
	// Check is a short, stable name, such as "topic-id".
	Check    string   `json:"check"`
	Severity Severity `json:"severity"`
	Text     string   `json:"text"`
	// Do is the recommended action, or "" if no action is needed.
	Do string `json:"do,omitempty"`
}

// incompleteAdvice is the advice for a query that failed. Such a finding is always a Blocker, because the failure can hide any other problem.
const incompleteAdvice = "retry as a super user while all brokers and their log directories are online, with a longer --timeout if a request timed out"

// maxListed is the maximum number of items that a finding lists.
const maxListed = 5

// checks lists all checks in report order.
var checks = []func(*Facts) []Finding{
	checkNodes, checkSizes, checkConversion, checkController, checkMigrationNode, checkRegistrations, checkProtocol, checkReleases, checkLogDirs, checkInFlight,
	checkClocks, checkPasswords, checkAuthorizer, checkControllers, checkSettings, checkBrokerConfigs,
	func(f *Facts) []Finding { return f.Replicas.Findings() },
	checkFormatConfigs, func(f *Facts) []Finding { return checkFormats(&f.ClusterFacts) },
	func(f *Facts) []Finding { return checkClients(&f.ClusterFacts) },
}

// check runs all checks.
func check(f *Facts) []Finding {
	findings := []Finding{} // encodes as [] rather than null in JSON
	for _, c := range checks {
		findings = append(findings, c(f)...)
	}
	return findings
}

// FormatList formats the first few items of all, followed by a count of the rest.
func FormatList[T any](all []T) string {
	var b strings.Builder
	for i, v := range all {
		if i == maxListed {
			fmt.Fprintf(&b, " and %d more", len(all)-i)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprint(&b, v)
	}
	return b.String()
}

// checkNodes reports each znode that could not be parsed, so that none is skipped silently.
func checkNodes(f *Facts) []Finding {
	var out []Finding
	for _, p := range f.Snapshot.Problems {
		finding := Finding{"znode", Blocker, p.Error(), "correct the znode's content, or restore it from a backup; deleting the znode discards what it defines"}
		switch {
		case errors.Is(p.Err, znode.ErrTopicID):
			finding.Check, finding.Do = "topic-id", topicIDAdvice
		case errors.Is(p.Err, znode.ErrEntityName):
			finding.Do = "note the znode's values, delete the znode, and then set the values that should apply with kafka-configs.sh. Brokers now ignore " +
				"the quotas under such a user name, but apply its SCRAM credentials and the quotas of such a client ID"
		case znode.Parent(p.Path) == znode.TopicsPath:
			finding.Do = assignmentAdvice
		case p.Severity == znode.Orphan:
			finding.Check, finding.Do = "orphan", "resolve any finding of the check unassigned first, and then delete the znode if it is still reported"
		}
		out = append(out, finding)
	}
	return out
}

// checkSizes reports large znodes. An existing znode was accepted by some server, but dual write rewrites it through whichever server the controller
// is connected to, and that server may have a lower limit.
func checkSizes(f *Facts) []Finding {
	if len(f.Large) == 0 {
		return nil
	}
	return []Finding{{"znode-size", Note,
		fmt.Sprintf("%s ZooKeeper's default jute.maxbuffer limit of 1 MiB: %s", plural.Phrase(len(f.Large), "znode exceeds", "znodes exceed"), FormatList(f.Large)),
		"use the same jute.maxbuffer on every ZooKeeper server until the migration is finalized; if a server rejects a write, that znode keeps its old value " +
			"until you raise the limit and restart the active controller"}}
}

// checkConversion reports znodes that were parsed but cannot be converted to metadata records.
func checkConversion(f *Facts) []Finding {
	var out []Finding
	for _, p := range f.Conversion {
		if !f.Secret && isPassword(f.Snapshot, p.Path) {
			continue // checkPasswords reports the missing secret once
		}
		out = append(out, Finding{"conversion", Blocker, p.Error(), "correct the value in the znode"})
	}
	return out
}

func isPassword(s *znode.Snapshot, path string) bool {
	return slices.ContainsFunc(passwords(s), func(key string) bool { return strings.HasPrefix(key, path+" ") })
}

// passwords returns the dynamic broker configs of type password, formatted as "PATH KEY".
func passwords(s *znode.Snapshot) []string {
	var out []string
	for _, n := range s.BrokerConfigs {
		for key := range n.Config {
			if convert.IsPassword(key) {
				out = append(out, n.Path+" "+key)
			}
		}
	}
	slices.Sort(out)
	return out
}

const startBrokersAdvice = "start the brokers; if they are running, their logs show why none becomes the controller"

func checkController(f *Facts) []Finding {
	s := f.Snapshot
	switch {
	case s.ClusterID == "":
		return []Finding{{"cluster-id", Blocker, "/cluster/id not found in ZooKeeper: check that " + f.Connect +
			" matches the brokers' zookeeper.connect, including the chroot", ""}}
	case s.ControllerEpoch == nil:
		return []Finding{{"controller", Blocker, "/controller_epoch not found in ZooKeeper: no broker has ever been the controller", startBrokersAdvice}}
	case s.Controller == nil:
		return []Finding{{"controller", Blocker, "the cluster has no controller: /controller not found in ZooKeeper",
			startBrokersAdvice}}
	}
	c := s.Controller.Value
	var out []Finding
	if c.KRaftEpoch >= 0 && s.Migration == nil {
		out = append(out, Finding{"controller", Blocker,
			fmt.Sprintf("/controller was claimed by KRaft controller %d at epoch %d, but /migration does not exist", c.ID, c.KRaftEpoch),
			"if the KRaft controllers are permanently shut down, delete /controller; a broker then becomes the controller immediately"})
	}
	if c.KRaftEpoch > s.ControllerEpoch.Value {
		out = append(out, Finding{"controller-epoch", Blocker, fmt.Sprintf("/controller_epoch is %d, which is lower than the controller's KRaft epoch %d: after "+
			"a rollback, the ZooKeeper controller would refuse to elect leaders for partitions written in that epoch",
			s.ControllerEpoch.Value, c.KRaftEpoch), fmt.Sprintf("set /controller_epoch to at least %d before a rollback", c.KRaftEpoch)})
	}
	return append(out, epochsAbove(s)...)
}

// epochsAbove reports partitions whose state has a controller epoch higher than /controller_epoch. A ZooKeeper controller refuses to elect a leader
// for them.
func epochsAbove(s *znode.Snapshot) []Finding {
	if s.Controller != nil && s.Controller.Value.KRaftEpoch >= 0 {
		return nil // checkController already covers this case
	}
	var above []string
	highest := s.ControllerEpoch.Value
	for _, t := range s.Topics {
		for _, id := range t.IDs() {
			if e := t.States[id].ControllerEpoch; e > s.ControllerEpoch.Value {
				above = append(above, fmt.Sprintf("%s-%d", t.Name, id))
				highest = max(highest, e)
			}
		}
	}
	if len(above) == 0 {
		return nil
	}
	return []Finding{{"controller-epoch", Blocker,
		fmt.Sprintf("/controller_epoch is %d, but the state of %s (%s) was written in epoch %d: the controller refuses to elect leaders for such partitions",
			s.ControllerEpoch.Value, plural.Count(len(above), "partition"), FormatList(above), highest),
		fmt.Sprintf("set /controller_epoch to %d, then delete /controller; a broker immediately becomes the controller with a higher epoch", highest)}}
}

func checkMigrationNode(f *Facts) []Finding {
	m := f.Snapshot.Migration
	if m == nil {
		return nil
	}
	c := f.Snapshot.Controller
	kraft := c != nil && c.Value.KRaftEpoch >= 0
	v := m.Value
	switch {
	case v.Copied() && !kraft:
		return []Finding{{"migration-znode", Blocker, fmt.Sprintf("/migration is left over from a rollback: it records a metadata copy up to offset %d by "+
			"controller %d, but a broker is the controller", v.Offset, v.ControllerID),
			"delete /migration and start again with newly formatted controllers"}}
	case v.Copied():
		return []Finding{{"migration-znode", Note, fmt.Sprintf("the migration is in dual write: controller %d at epoch %d has written metadata to ZooKeeper up "+
			"to offset %d", v.ControllerID, v.ControllerEpoch, v.Offset), ""}}
	}
	return []Finding{{"migration-znode", Note, "/migration exists, but no metadata has been copied yet: KRaft controllers are waiting, or were waiting, for " +
		"the brokers to register", "if no KRaft controllers are running, delete /migration"}}
}

// Stops returns the findings that block the migration. These are the Blocker findings and, if toBrokers is set, the Later findings. It skips findings
// whose check is in allowed.
func (p *Plan) Stops(toBrokers bool, allowed []string) []Finding {
	return BlockingFindings(p.Findings, toBrokers, allowed)
}

// BlockingFindings filters findings in the same way as Plan.Stops.
func BlockingFindings(findings []Finding, toBrokers bool, allowed []string) []Finding {
	out := []Finding{}
	for _, f := range findings {
		if (f.Severity == Blocker || toBrokers && f.Severity == Later) && !slices.Contains(allowed, f.Check) {
			out = append(out, f)
		}
	}
	return out
}
