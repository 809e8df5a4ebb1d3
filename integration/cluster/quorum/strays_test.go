//go:build processes

package quorum

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/setaside"
	"kvorum/broker/kvorumtest"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
)

// strays lists the stray logs as "PARTITION@BROKER".
func (d *disaster) strays() (names []string, all []setaside.Entry) {
	d.t.Helper()
	if err := json.Unmarshal([]byte(d.Must(d.ctx, "kvorum partitions strays list -o json")), &all); err != nil {
		d.t.Fatal(err)
	}
	for _, a := range all {
		names = append(names, fmt.Sprintf("%s@%d", a.TopicPartition(), a.Broker))
	}
	return names, all
}

func (d *disaster) wantOutput(line string, want ...string) {
	d.t.Helper()
	out := strings.Join(strings.Fields(d.Must(d.ctx, line)), " ")
	for _, text := range want {
		if !strings.Contains(out, text) {
			d.t.Errorf("%s: the output lacks %q:\n%s", line, text, out)
		}
	}
}

func (d *disaster) wantFailure(line, want string) {
	d.t.Helper()
	if out, err := d.Run(d.ctx, line); err == nil || !strings.Contains(out, want) {
		d.t.Fatalf("%s: want an error with %q, got %v:\n%s", line, want, err, out)
	}
}

// TestReturningBrokerRemovesObsoleteLogs deletes, purges, reassigns and trims topics while broker 3 is down.
func TestReturningBrokerRemovesObsoleteLogs(t *testing.T) {
	d := formatDisaster(t)
	d.Start(d.ctx)
	d.Must(d.ctx, "kvorum topic create purged late moved alone --partitions 1 -c min.insync.replicas=1 && kvorum partitions move moved-0=3,1 alone-0=3")
	d.Await(d.ctx, "kvorum partitions list alone moved -o json | tr -d ' \\n'", `"replicas":[3]`)
	d.Await(d.ctx, "kvorum partitions list moved -o json | tr -d ' \\n'", `"replicas":[3,1]`)
	d.Must(d.ctx, `for t in purged late moved alone; do seq -f "payload-of-$t-%g" 100 | kvorum topic produce $t --compression none || exit; done`)
	d.Must(d.ctx, "kvorum topic delete late")
	d.Nodes[2].Stop(t)
	d.Must(d.ctx, "kvorum topic delete purged --purge && kvorum topic purge late && kvorum topic delete alone && kvorum partitions move moved-0=1,2")
	d.Await(d.ctx, "kvorum partitions list moved -o json | tr -d ' \\n'", `"replicas":[1,2]`)
	d.Must(d.ctx, "kvorum topic trim moved --offset 10")
	const left = `echo "<$(grep -rhoaE 'payload-of-[a-z]+' node-3/data | sort -u | xargs)>"`
	d.wantOutput(left, "payload-of-late payload-of-moved payload-of-purged")
	d.Nodes[2].Start(t)

	// Only the deleted topic remains, and broker 3 has its only replica.
	d.Await(d.ctx, left, "<payload-of-alone>")
	d.Await(d.ctx, "kvorum topic deleted", "alone")
	if names, _ := d.strays(); len(names) != 0 {
		t.Errorf("got strays %v, want none", names)
	}
	d.AwaitHealthy(d.ctx)
	d.Must(d.ctx, "kvorum topic restore alone")
	d.Await(d.ctx, "kvorum topic consume alone -o :end --timeout 2s", "payload-of-alone-100")
	d.wantOutput("kvorum topic describe alone", "min.insync.replicas 1")
	d.wantOutput("kvorum topic consume moved -o :end", "payload-of-moved-100")
}

// TestTopicsCreatedAfterTheBackupAreAdopted also covers the strays that must remain: a lost topic, and a reassigned replica that the recovery did not see.
func TestTopicsCreatedAfterTheBackupAreAdopted(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	d.Must(d.ctx, "kvorum topic consume orders --group early -n 1")
	d.Must(d.ctx, "kvorum topic create moved --partitions 1 --replicas 1 -c min.insync.replicas=1")
	d.move("moved", "2")
	d.Must(d.ctx, "kvorum quorum backup backup")
	d.move("moved", "3")
	d.Must(d.ctx, "kvorum topic create later --partitions 2 && kvorum topic create unwanted --partitions 1")
	d.Must(d.ctx, "for t in later moved unwanted; do seq 1 10 | kvorum topic produce $t --partition 0 || exit; done")
	d.Must(d.ctx, "kvorum topic consume later --group readers -n 10 && kvorum topic trim later --partitions 0 --offset 3 --yes")
	d.Nodes[0].Stop(t) // Broker 1 is the preferred leader after the adoption, and lacks the next records.
	d.Must(d.ctx, "seq 11 20 | kvorum topic produce later --partition 0")
	for _, n := range d.Nodes {
		n.Kill()
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}
	d.Must(d.ctx, "cp -a node-3/data partial && rm -r partial/moved-0")
	d.recover("backup node-1/data node-2/data partial --accept-loss")
	d.Await(d.ctx, "kvorum cluster health", "broker 3 keeps stray logs of topics that are not in the metadata")
	d.Await(d.ctx, "kvorum partitions strays list | grep -c unassigned", "10")
	d.Await(d.ctx, "kvorum cluster log-dirs | tr -s ' '", "data 4 ")

	d.Must(d.ctx, "(umask 077; echo auditor-secret > password); kvorum user create auditor --password file:password")
	d.Must(d.ctx, "kvorum acl create --allow User:auditor --operation all 'topic:*'")
	const auditor = " -X user=auditor -X pass=file:password"
	d.wantFailure("kvorum topic adopt later"+auditor, "CLUSTER_AUTHORIZATION_FAILED")
	d.wantFailure("kvorum partitions strays delete --topics unwanted --yes"+auditor, "also needs ALTER on the cluster")
	d.wantFailure("kvorum partitions strays delete --topics unwanted", "no changes made")
	d.wantFailure("kvorum topic adopt moved", "which exists")
	d.Must(d.ctx, "kvorum partitions strays delete --topics unwanted --dry-run && kvorum topic adopt later --dry-run")
	_, before := d.strays()
	if len(before) != 10 {
		t.Fatalf("got %d strays after dry runs and denials, want 10", len(before))
	}
	d.Must(d.ctx, "kvorum partitions strays delete --topics unwanted --yes")

	d.wantOutput("kvorum topic adopt later", "0 1,2,3 3 3 20", "1 2,3,1 3 0 0")
	d.wantOutput("kvorum topic describe later", "retention.ms -1", "cleanup.policy delete")
	if topics, err := kadm.NewClient(d.NewClient()).ListTopics(d.ctx, "later"); err != nil || kafka.TopicID(topics["later"].ID) != before[0].TopicID {
		t.Errorf("got topic ID %v, want %s: %v", topics["later"].ID, before[0].TopicID, err)
	}
	d.Must(d.ctx, "echo 21 | kvorum topic produce later --partition 0")
	if got := d.Must(d.ctx, "kvorum topic consume later -o :end -f '%v '"); got != "4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 " {
		t.Errorf("the adopted topic has the records %q", got)
	}
	d.wantOutput("kvorum topic consume later --group readers -n 1 -f '<%v>'", "<11>")
	d.checkRecords()

	names, left := d.strays()
	if !slices.Equal(names, []string{"moved-0@3"}) {
		t.Fatalf("got strays %v, want only the reassigned replica", names)
	}
	d.wantOutput("kvorum partitions strays export -f '%v ' "+left[0].ID, "1 2 3 4 5 6 7 8 9 10")
	d.wantOutput("kvorum cluster health", "broker 3 keeps stray logs")

	// The recovered metadata log starts with a snapshot, from which the broker must replay the deletion.
	d.Must(d.ctx, "kvorum topic delete moved --purge")
	d.Await(d.ctx, "kvorum partitions strays list", "No stray logs found")
}

// A local producer with the ID of a mirrored one would otherwise have its first batch acknowledged as a duplicate.
func TestAdoptedMirrorTopicForgetsTheSourceProducers(t *testing.T) {
	d, source := startDisaster(t), kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "copied", Partitions: 1}))
	if err := cluster.NewClient(t, kgo.SeedBrokers(source)).ProduceSync(d.ctx, &kgo.Record{Topic: "copied", Value: []byte("mirrored")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	wantProducers := func(want int) {
		t.Helper()
		d.Await(d.ctx, "kvorum topic consume copied -o :end --timeout 2s -f '<%v>'", "<mirrored>")
		described, err := kadm.NewClient(d.NewClient()).DescribeProducers(d.ctx, kadm.TopicsSet{"copied": {0: {}}})
		if p := described["copied"].Partitions[0]; err != nil || p.Err != nil || len(p.ActiveProducers) != want {
			t.Fatalf("got %+v (%v), want %d producers", p, err, want)
		}
	}
	d.Must(d.ctx, "kvorum quorum backup backup && kvorum mirror create old --topics copied --source "+source)
	wantProducers(1)
	for _, n := range d.Nodes {
		n.Kill()
		cluster.RemoveInUse(d.t, n.DataDir(), nodedir.MetadataDir)
	}
	d.recover("backup node-1/data node-2/data node-3/data")
	d.Await(d.ctx, `echo "<$(kvorum partitions strays list | grep -c copied)>"`, "<3>")
	d.Await(d.ctx, "kvorum topic adopt copied && echo '<adopted>'", "<adopted>") // The voters may not have registered yet.
	wantProducers(0)
}
