package migration

import (
	"fmt"
	"slices"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
)

// checkInFlight reports operations that were requested but have not completed. Deletions and reassignments survive the metadata copy, but are easier
// to track if they complete first.
func checkInFlight(f *Facts) []Finding {
	s := f.Snapshot
	var out []Finding
	if len(s.Deletions) > 0 {
		out = append(out, Finding{"deletion", Blocker, fmt.Sprintf("%s being deleted and would not be copied: %s",
			plural.Phrase(len(s.Deletions), "topic is", "topics are"), FormatList(s.Deletions)),
			"wait for the deletions to complete; an offline broker blocks a deletion"})
	}
	if len(s.Reassignments) > 0 {
		out = append(out, Finding{"reassignment", Blocker,
			fmt.Sprintf("/admin/reassign_partitions requests the reassignment of %s: the KRaft controller does not read this znode",
				plural.Count(len(s.Reassignments), "partition")),
			"wait for the reassignment to complete"})
	}
	if len(s.Elections) > 0 {
		out = append(out, Finding{"election", Blocker, fmt.Sprintf("/admin/preferred_replica_election requests leader elections for %s: the KRaft "+
			"controller does not read this znode", plural.Count(len(s.Elections), "partition")), "wait for the elections to complete"})
	}
	var moving, behind, leaderless []string
	for _, t := range s.Topics {
		for _, id := range t.IDs() {
			name, a, state := t.Name+"-"+strconv.Itoa(int(id)), t.Partitions[id], t.States[id]
			if len(a.Adding)+len(a.Removing) > 0 {
				moving = append(moving, name)
			}
			if len(state.ISR) < len(a.Replicas) {
				behind = append(behind, name)
			}
			if state.Leader < 0 {
				leaderless = append(leaderless, name)
			}
		}
	}
	if len(moving) > 0 {
		out = append(out, Finding{"reassignment", Note, fmt.Sprintf("%s being reassigned (%s): the reassignment continues after the metadata copy",
			plural.Phrase(len(moving), "partition is", "partitions are"), FormatList(moving)), "consider waiting for the reassignment to complete"})
	}
	if len(behind) > 0 {
		out = append(out, Finding{"under-replicated", Note, fmt.Sprintf("%s under-replicated: %s",
			plural.Phrase(len(behind), "partition is", "partitions are"), FormatList(behind)),
			"the migration restarts every broker twice; wait until all replicas are in sync"})
	}
	if len(leaderless) > 0 {
		out = append(out, Finding{"offline", Blocker, fmt.Sprintf("%s no leader: %s", plural.Phrase(len(leaderless), "partition has", "partitions have"),
			FormatList(leaderless)),
			"bring their brokers back online first"})
	}
	if s.ISRChanges+s.LogDirFails > 0 {
		out = append(out, Finding{"notifications", Note,
			fmt.Sprintf("%s and %s are waiting to be processed by the controller", plural.Count(s.ISRChanges, "ISR change"),
				plural.Count(s.LogDirFails, "log directory failure")), ""})
	}
	return out
}

// checkPasswords reports the passwords that will be stored in clear text, and a missing password.encoder.secret.
func checkPasswords(f *Facts) []Finding {
	keys := passwords(f.Snapshot)
	if len(keys) == 0 {
		return nil
	}
	out := []Finding{{"passwords", Note, fmt.Sprintf("the dynamic broker configs include %s (%s). Passwords are encrypted in ZooKeeper, but will be stored in "+
		"clear text in the metadata log and its snapshots on every controller and broker, as with Apache Kafka controllers",
		plural.Count(len(keys), "password"), FormatList(keys)),
		"restrict access to the metadata directories, or move these values to the brokers' config files and delete the dynamic configs"}}
	if !f.Secret {
		out = append(out, Finding{"password-secret", Blocker, "passwords cannot be decrypted without the brokers' password.encoder.secret",
			"provide the secret with --password-encoder-secret-file"})
	}
	return out
}

// checkControllers checks that the new KRaft controllers match the cluster.
func checkControllers(f *Facts) []Finding {
	c := f.Controllers
	if c == nil {
		if slices.ContainsFunc(f.Brokers, func(b BrokerFacts) bool { return b.config("zookeeper.metadata.migration.enable") == "true" }) {
			return []Finding{{"controllers", Blocker, "brokers are in migration mode, but their controllers were not checked",
				"specify the controllers with --bootstrap-controller"}}
		}
		return nil
	}
	if c.Err != nil {
		return []Finding{{"controllers", Blocker, fmt.Sprintf("cannot query the controllers: %v", c.Err), "start the controllers and check --bootstrap-controller"}}
	}
	var out []Finding
	if c.ClusterID != f.Snapshot.ClusterID {
		out = append(out, Finding{"controllers", Blocker, fmt.Sprintf("the controllers have cluster ID %s, but ZooKeeper has cluster ID %s",
			c.ClusterID, f.Snapshot.ClusterID), "format the controllers with --cluster-id " + f.Snapshot.ClusterID})
	}
	for _, text := range c.OnlyInLog {
		out = append(out, Finding{"only-in-log", Note, text + "; a rollback loses this metadata, and brokers in ZooKeeper mode do not see it", ""})
	}
	if c.Voters < 3 {
		out = append(out, Finding{"controllers", Note,
			fmt.Sprintf("the quorum has %s: a single controller failure blocks all metadata changes", plural.Count(c.Voters, "controller")), "run three controllers"})
	}
	for _, id := range f.Snapshot.BrokerIDs() {
		if kafka.NodeID(id) == c.Active || slices.Contains(c.IDs, kafka.NodeID(id)) {
			out = append(out, Finding{"controllers", Blocker, fmt.Sprintf("controller %d has the same ID as a broker", id),
				"controllers and brokers share one ID space; format the controllers with unused IDs"})
		}
	}
	return out
}

// checkFormatConfigs reports topics that are configured with a legacy message format.
func checkFormatConfigs(f *Facts) []Finding {
	var old []string
	for _, t := range f.Snapshot.Topics {
		switch v := t.Config["message.format.version"]; {
		case v == "":
		case len(v) >= 4 && (v[:4] == "0.8." || v[:4] == "0.9." || v[:4] == "0.10"):
			old = append(old, t.Name)
		}
	}
	if len(old) == 0 {
		return nil
	}
	return []Finding{{"message-format", Later, fmt.Sprintf("%s a message.format.version older than 0.11: %s. The segments may contain records "+
		"with magic 0 or 1, which kvorum brokers cannot read", plural.Phrase(len(old), "topic has", "topics have"), FormatList(old)),
		"remove the config and wait until retention has deleted the old segments"}}
}

// checkFormats reports partitions that contain records in a legacy message format.
func checkFormats(a *ClusterFacts) []Finding {
	var out []Finding
	if seen := a.Formats; len(seen.Old) > 0 {
		out = append(out, Finding{"message-format", Later,
			fmt.Sprintf("%s with records with magic 0 or 1, which kvorum brokers cannot read: %s",
				plural.Phrase(len(seen.Old), "partition starts", "partitions start"), FormatList(seen.Old)),
			"wait until retention has deleted the records, delete them with kafka-delete-records.sh, or copy the topic"})
	}
	if seen := a.Formats; seen.Unknown > 0 {
		out = append(out, Finding{"message-format", Blocker, fmt.Sprintf("cannot determine the message format of the first records of %s: %v",
			plural.Count(seen.Unknown, "partition"), seen.Err), incompleteAdvice})
	}
	return out
}
