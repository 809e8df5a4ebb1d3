package kraft

import (
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/plural"
	"kvorum/metadatalog/image"
	"kvorum/migration"
)

// checks lists all checks in report order.
var checks = []func(*Facts) []migration.Finding{
	checkSupported, checkVoters, checkFiles, checkSettings, checkNodePrincipals, checkBrokers, checkInFlight, checkACLs, checkSecrets,
	func(f *Facts) []migration.Finding { return f.KvorumBrokers() },
}

func check(f *Facts) []migration.Finding {
	findings := []migration.Finding{} // encodes as [] rather than null in JSON
	for _, c := range checks {
		findings = append(findings, c(f)...)
	}
	return findings
}

func checkSupported(f *Facts) []migration.Finding {
	if err := Supported(f.Image); err != nil {
		return []migration.Finding{{Check: "metadata-version", Severity: migration.Blocker, Text: err.Error()}}
	}
	return nil
}

// checkVoters checks that the voters are known and that none is a combined node.
func checkVoters(f *Facts) []migration.Finding {
	var out []migration.Finding
	if f.KRaftVersion == 0 {
		out = append(out, migration.Finding{Check: "kraft-version", Severity: migration.Note,
			Text: "the quorum uses kraft.version 0, so its log does not list the voters. The import reads them from controller.quorum.voters and writes kraft.version 1",
			Do:   "keep controller.quorum.voters in the controllers' config files, and pass the directories of all controllers with --import"})
	}
	if len(f.Controllers) < 3 {
		out = append(out, migration.Finding{Check: "controllers", Severity: migration.Note,
			Text: fmt.Sprintf("the quorum has %s: a single controller failure blocks all metadata changes", plural.Count(len(f.Controllers), "controller")),
			Do:   "run three controllers"})
	}
	for _, c := range f.Controllers {
		if f.Image.Broker(kafka.BrokerID(c.ID)) != nil {
			out = append(out, migration.Finding{Check: "combined", Severity: migration.Blocker,
				Text: fmt.Sprintf("node %d is a combined node: stopping its controller also stops its broker, and the import supports only dedicated controllers", c.ID),
				Do:   "first move the controller role to dedicated nodes (kafka-metadata-quorum.sh add-controller and remove-controller; requires kraft.version 1)"})
		}
	}
	return out
}

const fencedAdvice = "start the broker, or remove it with kafka-cluster.sh unregister"

// checkBrokers checks that every broker is compatible with the new controllers, because the brokers keep running.
func checkBrokers(f *Facts) []migration.Finding {
	var out []migration.Finding
	for b := range f.Image.Brokers() {
		for _, r := range b.Features {
			if r.Name == image.FeatureMetadataVersion && r.MaxSupportedVersion < int16(image.MV39IV0) {
				out = append(out, migration.Finding{Check: "release", Severity: migration.Blocker,
					Text: fmt.Sprintf("broker %d supports metadata.version only up to %s, so it is older than Kafka 3.9; kvorum is tested with Kafka 3.9 and later brokers",
						b.ID, image.MetadataVersion(r.MaxSupportedVersion)),
					Do: "upgrade the broker first"})
			}
		}
		if b.Fenced {
			out = append(out, migration.Finding{Check: "fenced", Severity: migration.Note,
				Text: fmt.Sprintf("broker %d is registered but fenced: it is not running or cannot reach the controllers", b.ID),
				Do:   fencedAdvice})
		}
	}
	for i := range f.ClusterFacts.Brokers {
		if b := &f.ClusterFacts.Brokers[i]; b.Err != nil {
			out = append(out, migration.Finding{Check: "broker-unreachable", Severity: migration.Blocker,
				Text: fmt.Sprintf("cannot query broker %d: %v", b.ID, b.Err),
				Do:   "set --bootstrap-server to a listener that is reachable from this host, and authenticate as a super user"})
			if registered := f.Image.Broker(b.ID); registered != nil && registered.Fenced {
				out[len(out)-1].Do = fencedAdvice
			}
		}
	}
	return out
}

// checkInFlight reports unhealthy and reassigning partitions, because no leaders are elected while there is no active controller.
func checkInFlight(f *Facts) []migration.Finding {
	var moving, behind, leaderless []string
	for t := range f.Image.TopicsByName("") {
		for id, p := range t.Partitions() {
			name := fmt.Sprintf("%s-%d", t.Name, id)
			if len(p.Adding)+len(p.Removing) > 0 {
				moving = append(moving, name)
			}
			if len(p.ISR) < len(p.Replicas) {
				behind = append(behind, name)
			}
			if p.Leader == kafka.NoLeader {
				leaderless = append(leaderless, name)
			}
		}
	}
	var out []migration.Finding
	if len(moving) > 0 {
		out = append(out, migration.Finding{Check: "reassignment", Severity: migration.Note,
			Text: fmt.Sprintf("%s being reassigned (%s): the reassignment continues under the new controllers",
				plural.Phrase(len(moving), "partition is", "partitions are"),
				migration.FormatList(moving)),
			Do: "consider waiting for the reassignment to complete"})
	}
	if len(behind) > 0 {
		out = append(out, migration.Finding{Check: "under-replicated", Severity: migration.Note,
			Text: fmt.Sprintf("%s under-replicated (%s): no new leader can be elected while there is no active controller",
				plural.Phrase(len(behind), "partition is", "partitions are"), migration.FormatList(behind)), Do: "wait until all replicas are in sync"})
	}
	if len(leaderless) > 0 {
		out = append(out, migration.Finding{Check: "offline", Severity: migration.Note,
			Text: fmt.Sprintf("%s no leader: %s", plural.Phrase(len(leaderless), "partition has", "partitions have"),
				migration.FormatList(leaderless)), Do: "bring their brokers back online first"})
	}
	return out
}

// checkACLs reports ACLs that the new controllers would not enforce. Their config files inherit the authorizer from the old controllers.
func checkACLs(f *Facts) []migration.Finding {
	without := slices.ContainsFunc(f.Controllers, func(c Controller) bool { return c.Static["authorizer.class.name"] == "" })
	if f.Image.ACLCount() == 0 || !without {
		return nil
	}
	return []migration.Finding{{Check: "authorizer", Severity: migration.Note, Text: fmt.Sprintf(
		"the cluster has %s: without an authorizer in their config files, the new controllers cannot enforce or modify ACLs",
		plural.Count(f.Image.ACLCount(), "ACL")),
		Do: "set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer and the current super.users in each controller's config file"}}
}

// checkSecrets reports the passwords that are stored in clear text.
func checkSecrets(f *Facts) []migration.Finding {
	keys := passwords(f.Image)
	if len(keys) == 0 {
		return nil
	}
	return []migration.Finding{{Check: "passwords", Severity: migration.Note, Text: fmt.Sprintf("the dynamic broker configs include %s (%s): passwords remain in "+
		"clear text in the metadata log and its snapshots on every node", plural.Count(len(keys), "password"), migration.FormatList(keys)),
		Do: "restrict access to the old and new metadata directories, or move these values to the brokers' config files and delete the dynamic configs"}}
}
