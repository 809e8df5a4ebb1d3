package controller

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/losses"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/metadatalog/sessionepoch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// requests lists every kind of decision with its relative frequency. The run function generates a request for the episode's state and handles it. It
// returns the decision, the error codes in the response (one per requested item), and the action that the event loop takes after the fold.
var requests = []struct {
	name   string
	weight int
	run    func(*episode) (d Decision, codes []int16, then func())
}{
	{"CreateTopics", 8, (*episode).createTopics},
	{"CreatePartitions", 3, (*episode).createPartitions},
	{"DeleteTopics", 4, (*episode).deleteTopics},
	{"IncrementalAlterConfigs", 8, (*episode).incrementalAlterConfigs},
	{"AlterConfigs", 4, (*episode).alterConfigs},
	{"DescribeConfigs", 2, (*episode).describeConfigs},
	{"AlterClientQuotas", 4, (*episode).alterClientQuotas},
	{"DescribeClientQuotas", 1, (*episode).describeClientQuotas},
	{"AlterUserScramCredentials", 4, (*episode).alterScram},
	{"DescribeUserScramCredentials", 1, (*episode).describeScram},
	{"CreateAcls", 4, (*episode).createACLs},
	{"DeleteAcls", 2, (*episode).deleteACLs},
	{"DescribeAcls", 1, (*episode).describeACLs},
	{"UpdateFeatures", 1, (*episode).updateFeatures},
	{"CreateDelegationToken", 2, (*episode).createToken},
	{"RenewDelegationToken", 2, (*episode).renewToken},
	{"ExpireDelegationToken", 1, (*episode).expireToken},
	{"ExpireTokens", 1, (*episode).expireTokens},
	{"NoOp", 1, (*episode).noOp},
	{"RegisterBroker", 3, (*episode).registerBroker},
	{"Heartbeat", 40, (*episode).heartbeats},
	{"FenceExpired", 4, (*episode).fenceExpired},
	{"UnregisterBroker", 1, (*episode).unregisterBroker},
	{"AlterPartition", 12, (*episode).alterPartition},
	{"ElectLeaders", 4, (*episode).electLeaders},
	{"BalanceLeaders", 1, (*episode).balanceLeaders},
	{"ElectUnclean", 5, (*episode).electUnclean},
	{"AlterPartitionReassignments", 5, (*episode).reassign},
	{"ListPartitionReassignments", 1, (*episode).listReassignments},
	{"AssignReplicasToDirs", 3, (*episode).assignDirs},
	{"AllocateProducerIDs", 1, (*episode).allocateProducerIDs},
	{"RegisterController", 1, (*episode).registerController},
}

// The size of a run: the total number of decisions, and the number per cluster. Set KVORUM_DECISIONS=1000000 for a long run, and KVORUM_SEED to
// reproduce a run.
const (
	defaultDecisions = 10_000
	episodeDecisions = 2_500
	compareEvery     = 500
	maxPartitions    = 1_000
)

// TestRandomDecisions makes decisions of every kind on random clusters. The invariants must hold after each decision, and the image folded from a
// snapshot and the subsequent records must equal the image folded from the whole log. Fewer than half of the decisions may be rejections, so that the
// test exercises enough successful ones.
func TestRandomDecisions(t *testing.T) {
	total := envNumber(t, "KVORUM_DECISIONS", defaultDecisions)
	seed := uint64(envNumber(t, "KVORUM_SEED", 1))
	seen := make(coverage)
	largest := 0
	for first := 0; first < total; first += episodeDecisions {
		e := newEpisode(t, rand.New(rand.NewPCG(seed, uint64(first))))
		for i := range min(episodeDecisions, total-first) {
			e.at = fmt.Sprintf("seed %d, decision %d", seed, first+i)
			e.step(seen)
			largest = max(largest, e.in.Image.PartitionCount())
			if i%compareEvery == compareEvery-1 {
				e.compare()
			}
		}
	}
	t.Logf("images up to %d partitions\n%s", largest, seen.table())
	seen.check(t, total)
}

func envNumber(t *testing.T, name string, fallback int) int {
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%q is not a positive integer", name, text)
	}
	return n
}

// episode is the sequence of decisions on one cluster.
type episode struct {
	*world
	t      *testing.T
	at     string // current position, for failure messages
	random *rand.Rand
	// restored is folded from the snapshot taken at the last comparison and all later records. The world's image is folded from the start of the log.
	restored    *image.Image
	incarnation byte
	named       int            // number of topic names generated so far
	existing    []*image.Topic // the topics of lastTopics
	lastTopics  *image.Image
}

func newEpisode(t *testing.T, random *rand.Rand) *episode {
	levels := []image.MetadataVersion{image.MV33IV3, 12, 14, image.MV37IV2, image.MV39IV0, image.MV40IV1, 26, image.MV43IV0, image.MV43IV0}
	level := levels[random.IntN(len(levels))]
	features := DefaultFeatures(level)
	e := &episode{world: newWorld(t, level, features), t: t, random: random, restored: image.Empty()}
	e.in.Rand = random
	s := e.in.Settings
	s.NumPartitions, s.DefaultReplicationFactor, s.DeleteTopicEnable, s.AuthorizerConfigured = 1, 1, true, true
	s.DelegationTokenSecret, s.DelegationTokenMaxMs, s.DelegationTokenExpiryMs = []byte("secret"), 100_000, 20_000
	s.ControllerFeatures, s.VoterIDs = image.SupportedFeatures(), []kafka.NodeID{1}
	e.in.Caller = Caller{Principal: "User:admin", Host: "127.0.0.1", MayUseTokens: true, Forwarded: true}
	if level == image.MV37IV2 || level == image.MV39IV0 { // dual write
		s.ZooKeeperMigration, s.InterBrokerListener = true, "PLAINTEXT"
		e.apply(zkState(image.ZkMigration))
	}
	e.restored = restore(t, e.in.Image)
	for id := range kafka.BrokerID(3 + random.IntN(8)) {
		e.start(id + 11)
	}
	e.restored = restore(t, e.in.Image)
	return e
}

// restore folds an image from the records of its snapshot.
func restore(t testing.TB, im *image.Image) *image.Image {
	records := slices.Collect(im.Records(im.MetadataVersion()))
	out, err := foldRecords(image.Empty(), 0, im.At().TimestampMs, records)
	if err != nil {
		t.Fatalf("failed to load the snapshot at offset %d: %v", im.At().Offset, err)
	}
	return out
}

func (e *episode) compare() {
	if !e.restored.Equal(e.in.Image) {
		e.t.Fatalf("%s: the image from the snapshot and the subsequent records differs from the image from the whole log", e.at)
	}
	e.restored = restore(e.t, e.in.Image)
	if !e.restored.Equal(e.in.Image) {
		e.t.Fatalf("%s: the image differs from the image loaded from its own snapshot", e.at)
	}
}

// step generates and makes one decision.
func (e *episode) step(seen coverage) {
	e.in.NowMs += int64(e.random.IntN(150))
	total := 0
	for _, r := range requests {
		total += r.weight
	}
	n := e.random.IntN(total)
	for _, r := range requests {
		if n -= r.weight; n >= 0 {
			continue
		}
		before := e.in.Image
		d, codes, then := r.run(e)
		if e.in.Image != before {
			e.t.Fatalf("%s: %s modified its input", e.at, r.name)
		}
		e.applyDecision(r.name, d)
		if then != nil {
			then()
		}
		seen.add(r.name, codes, len(d.Records))
		return
	}
}

// applyDecision applies a decision as the event loop would, and checks the result.
func (e *episode) applyDecision(name string, d Decision) {
	if len(d.Records) == 0 {
		return
	}
	before := e.in.Image
	for _, m := range d.Records {
		checkEncodes(e.t, m)
	}
	next, err := foldRecords(before, e.in.NextOffset, e.in.NowMs, d.Records)
	if err == nil {
		err = checkVersions(before, d.Records)
	}
	if err == nil {
		err = checkTouched(before, next, d.Records)
	}
	if err == nil {
		e.restored, err = foldRecords(e.restored, e.in.NextOffset, e.in.NowMs, d.Records)
	}
	if err != nil {
		e.t.Fatalf("%s: %s: %v\nafter %s", e.at, name, err, formatRecords(imageOr(next, before), d.Records))
	}
	e.in.Image, e.in.NextOffset = next, e.in.NextOffset+kafka.Offset(len(d.Records))
}

func imageOr(im, fallback *image.Image) *image.Image {
	if im == nil {
		return fallback
	}
	return im
}

// checkTouched checks the invariants that a decision may have violated. If the decision changed a broker or a feature, it checks all of them.
// Otherwise it checks only the partitions and configs that the decision wrote.
func checkTouched(before, after *image.Image, records []record.Message) error {
	all := false
	topics := make(map[kafka.TopicID]bool)
	for _, m := range records {
		switch r := m.Record.(type) {
		case *record.PartitionRecord:
			topics[r.TopicID] = true
		case *record.PartitionChangeRecord:
			topics[r.TopicID] = true
		case *record.ConfigRecord:
			if err := checkStoredConfig(after, r); err != nil {
				return err
			}
		case *record.RegisterBrokerRecord, *record.BrokerRegistrationChangeRecord, *record.UnregisterBrokerRecord,
			*record.FenceBrokerRecord, *record.UnfenceBrokerRecord, *record.FeatureLevelRecord:
			all = true
		}
	}
	if err := checkBounds(after); err != nil {
		return err
	}
	if all {
		if err := checkBrokers(after); err != nil {
			return err
		}
		return checkInvariants(before, after, &Settings{})
	}
	for id := range topics {
		topic := after.Topic(id)
		if topic == nil {
			continue
		}
		for n, p := range topic.Partitions() {
			err := checkPartition(after, &Settings{}, p)
			if err == nil && len(p.Replicas) == 0 {
				err = fmt.Errorf("the partition has no replicas")
			}
			if err != nil {
				return fmt.Errorf("%s-%d %s: %w", topic.Name, n, partitionText(p), err)
			}
		}
	}
	return nil
}

// checkBounds checks that the topic and partition counts are plausible.
func checkBounds(im *image.Image) error {
	if im.PartitionCount() < 0 || im.TopicCount() > im.PartitionCount() {
		return fmt.Errorf("%d topics have %d partitions", im.TopicCount(), im.PartitionCount())
	}
	return nil
}

// checkBrokers checks that no directory belongs to two brokers.
func checkBrokers(im *image.Image) error {
	owner := make(map[kafka.DirectoryID]kafka.BrokerID)
	for b := range im.Brokers() {
		for _, d := range b.Directories {
			if other, ok := owner[d]; ok {
				return fmt.Errorf("directory %s belongs to brokers %d and %d", d, other, b.ID)
			}
			owner[d] = b.ID
		}
	}
	return nil
}

// checkStoredConfig checks that a stored topic config belongs to an existing topic, and that topics, groups and client metrics subscriptions have
// only known configs with valid values.
func checkStoredConfig(im *image.Image, r *record.ConfigRecord) error {
	resource := image.Resource{Type: image.ResourceType(r.ResourceType), Name: r.ResourceName}
	if resource.Type == image.ResourceTopic && im.TopicByName(resource.Name) == nil {
		return fmt.Errorf("topic %s has configs but does not exist", resource.Name)
	}
	if resource == losses.Table.Resource() {
		_, err := loss.ParseKey(r.Name)
		return err
	}
	own := resource == sessionepoch.Resource() || resource.Type == image.ResourceController && replication.IsResource(resource.Name)
	if r.Value == nil || resource.Type == image.ResourceBroker || own {
		return nil
	}
	key, ok := config.Lookup(configScope(resource), r.Name)
	if !ok {
		return fmt.Errorf("%+v has unknown config %s", resource, r.Name)
	}
	if _, err := key.Parse(*r.Value); err != nil {
		return fmt.Errorf("%+v: %w", resource, err)
	}
	return nil
}

// coverage counts responses by request type and outcome.
type coverage map[string]*covered

type covered struct {
	decisions, rejected int
	outcomes            map[string]int
}

func (c coverage) add(name string, codes []int16, records int) {
	row := c[name]
	if row == nil {
		row = &covered{outcomes: make(map[string]int)}
		c[name] = row
	}
	row.decisions++
	failed := 0
	for _, code := range codes {
		row.outcomes[errcode.Code(code).String()]++
		if code != 0 {
			failed++
		}
	}
	if failed > 0 && failed == len(codes) {
		row.rejected++
	}
	if records > 0 {
		row.outcomes["(writes)"]++
	}
}

func (c coverage) table() string {
	var b strings.Builder
	for _, r := range requests {
		row := c[r.name]
		if row == nil {
			continue
		}
		fmt.Fprintf(&b, "%-28s %7d, %d rejected:", r.name, row.decisions, row.rejected)
		outcomes := sortedKeys(row.outcomes)
		slices.SortStableFunc(outcomes, func(x, y string) int { return -cmp.Compare(row.outcomes[x], row.outcomes[y]) })
		for _, o := range outcomes {
			fmt.Fprintf(&b, " %s %d", o, row.outcomes[o])
		}
		b.WriteString("\n")
	}
	return b.String()
}

// check verifies that every request type was generated, that each type wrote records at least once unless it is read-only, and that fewer than half
// of all decisions were rejections.
func (c coverage) check(t *testing.T, total int) {
	rejected := 0
	for _, r := range requests {
		row := c[r.name]
		if row == nil {
			t.Errorf("%s was never generated", r.name)
			continue
		}
		rejected += row.rejected
		reads := strings.HasPrefix(r.name, "Describe") || strings.HasPrefix(r.name, "List")
		if !reads && row.outcomes["(writes)"] == 0 {
			t.Errorf("%s never wrote a record", r.name)
		}
		if reads && row.outcomes["(writes)"] > 0 {
			t.Errorf("%s is read-only but wrote records", r.name)
		}
	}
	if 2*rejected >= total {
		t.Errorf("%d of %d decisions were rejections, want fewer than half", rejected, total)
	}
	t.Logf("%d decisions, %d rejected", total, rejected)
}
