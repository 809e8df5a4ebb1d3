//go:build processes

package quorum

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/metadatalog/nodedir"
)

const waitsForMajority = "waiting for a majority of the controllers to accept this controller"

// awaitLog waits until a node has logged a text.
func awaitLog(ctx context.Context, t *testing.T, n *cluster.Node, text string) {
	t.Helper()
	cluster.Eventually(ctx, t, fmt.Sprintf("%s logs %q", n, text), func(context.Context) error {
		if cluster.Logged(t, text, n) == 0 {
			return fmt.Errorf("not logged; running: %t", n.Running())
		}
		return nil
	})
}

func readMeta(t *testing.T, n *cluster.Node) *nodedir.MetaProperties {
	t.Helper()
	meta, err := nodedir.ReadMeta(n.DataDir())
	if err != nil {
		t.Fatal(err)
	}
	return meta
}

// loseVolumes kills the nodes and starts them on empty volumes, which they format as containers do.
func (d *disaster) loseVolumes(nodes ...*cluster.Node) {
	d.t.Helper()
	cluster.Kill(nodes...)
	for _, n := range nodes {
		n.Wrap = []string{"env", "CLUSTER_ID=" + readMeta(d.t, n).ClusterID}
		cluster.RemoveInUse(d.t, n.DataDir())
		n.Start(d.t)
	}
}

// TestCombinedNodeRejoinsOnAnEmptyVolume loses the volume of the active controller, and later the volumes of a majority and of all nodes.
func TestCombinedNodeRejoinsOnAnEmptyVolume(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	lost := d.ActiveController(d.ctx)
	second, third := d.Nodes[lost.ID%3], d.Nodes[(lost.ID+1)%3]
	before := readMeta(t, lost).DirectoryID
	d.loseVolumes(lost)
	awaitLog(d.ctx, t, lost, "rejoined the quorum")
	after := readMeta(t, lost).DirectoryID
	if after == before {
		t.Errorf("the empty volume has the lost directory's ID %s", before)
	}
	d.AwaitHealthy(d.ctx)
	d.Await(d.ctx, "kvorum quorum status | grep -v observer", after.String())
	if out := d.Must(d.ctx, "kvorum cluster health"); strings.Contains(out, "corrupt") {
		t.Errorf("an empty volume is reported as corruption:\n%s", out)
	}
	d.Await(d.ctx, "kvorum partitions elect >/dev/null; kvorum partitions list "+cluster.Topic+" -o json", fmt.Sprintf(`"leader": %d`, lost.ID))
	d.checkRecords()
	lost.Stop(t)
	lost.Start(t)
	d.AwaitHealthy(d.ctx)
	second.Stop(t)
	d.Must(d.ctx, "kvorum topic create needs-the-new-voter --replicas 2")

	// Two empty nodes wait while the third is unresponsive, and continue to wait when it responds without a majority.
	lost.Kill()
	third.Pause()
	formed := cluster.Logged(t, "quorum formed", d.Nodes...)
	d.loseVolumes(lost, second)
	awaitLog(d.ctx, t, lost, "waiting for the other controllers to form the quorum")
	third.Resume()
	awaitLog(d.ctx, t, lost, waitsForMajority)
	awaitLog(d.ctx, t, second, waitsForMajority)

	// They remember the quorum across a restart, even if its last copy is lost.
	cluster.Kill(lost, second)
	d.loseVolumes(third)
	lost.Start(t)
	second.Start(t)
	awaitLog(d.ctx, t, third, "waiting for the other controllers to form the quorum")
	if cluster.Logged(t, "quorum formed", d.Nodes...) > formed {
		t.Error("the empty nodes have formed a second cluster")
	}
}

// startReformatted kills a controller, and starts it on a disk that is formatted with the initial controllers.
func (s *operator) startReformatted(n *cluster.Node, first quorumStatus) {
	s.t.Helper()
	n.Kill()
	s.loseDisk(n)
	s.reformat(n, first)
	n.Start(s.t)
}

// awaitRejoined waits until the directory of a started controller is a voter of a healthy quorum.
func (s *operator) awaitRejoined(n *cluster.Node) {
	s.t.Helper()
	n.WaitReady(s.ctx, s.t)
	s.WaitUntil(n.String()+" is a voter with its new directory", func() bool {
		q, err := s.describeQuorum()
		return err == nil && q.directory(n.ID) == readMeta(s.t, n).DirectoryID.String()
	})
}

func TestTwoOfFiveControllersRejoinTogether(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 5, "")
	first := s.status(1)
	cluster.Kill(s.node(0), s.node(1))
	s.startReformatted(s.node(0), first)
	s.startReformatted(s.node(1), first)
	s.awaitRejoined(s.node(0))
	s.awaitRejoined(s.node(1))
	cluster.Kill(s.node(2), s.node(3))
	s.Quorum.Active(ctx, t)
}

// TestSecondProcessDoesNotEvictARunningVoter starts an empty controller with the ID of a running one, as after a forced deletion of a pod. It takes over
// only when the old process stops responding, and the old process cannot take its place back.
func TestSecondProcessDoesNotEvictARunningVoter(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 3, "")
	first, old, free := s.status(1), s.node(2), loopback.Addresses(t, 2)
	moved := strings.NewReplacer(old.Address, free[0], old.Properties["kvorum.raft.listener"], free[1])
	double := &cluster.Node{ID: old.ID, Binary: old.Binary, Dir: t.TempDir(), Address: free[0], Properties: map[string]string{}}
	for key, value := range old.Properties {
		double.Properties[key] = moved.Replace(value)
	}
	s.reformat(double, first)
	double.Start(t)
	awaitLog(ctx, t, double, "another process with this node ID is running")
	if now := s.status(old.ID).directory(old.ID); now != first.directory(old.ID) {
		t.Fatalf("the running voter was replaced by directory %s", now)
	}

	old.Pause()
	s.Quorum.Controllers[2], s.Quorum.Addresses[2] = double, double.Address
	s.awaitRejoined(double)
	s.activate(double) // The followers then redirect the old process to its own node ID.
	old.Resume()
	s.WaitUntil("the old process exits", func() bool { return !old.Running() })
	s.awaitRejoined(double)

	double.Stop(t)
	s.expectFailure([]string{"another directory has replaced this one", "replace-controller"}, "server", "--config", old.PropertiesFile())
	s.Quorum.Controllers[2], s.Quorum.Addresses[2] = old, old.Address
	s.must("storage", "replace-controller", "-c", old.PropertiesFile())
	old.Start(t)
	s.awaitRejoined(old)
}

// TestReturnedVolumeRejoins boots a combined node once without its volume.
func TestReturnedVolumeRejoins(t *testing.T) {
	d := startDisaster(t)
	d.produce()
	n := d.Nodes[2]
	own, unmounted := readMeta(t, n), n.DataDir()+".unmounted"
	mount := func(from, to string) {
		t.Helper()
		n.Stop(t)
		if err := errors.Join(os.RemoveAll(to), os.Rename(from, to)); err != nil {
			t.Fatal(err)
		}
		n.Start(t)
		d.AwaitHealthy(d.ctx)
	}
	n.Wrap = []string{"env", "CLUSTER_ID=" + own.ClusterID}
	mount(n.DataDir(), unmounted)
	d.produce()
	mount(unmounted, n.DataDir())
	d.Await(d.ctx, "kvorum quorum status | grep -v observer", own.DirectoryID.String())
	if strays, _ := filepath.Glob(filepath.Join(n.DataDir(), "*-stray")); len(strays) > 0 {
		t.Errorf("the volume's logs have become strays: %v", strays)
	}
	d.Await(d.ctx, "kvorum partitions elect >/dev/null; kvorum partitions list "+cluster.Topic+" -o json", fmt.Sprintf(`"leader": %d`, n.ID))
	d.checkRecords()
}

// TestControllerRejoinsAChangedQuorum uses configs that list a removed controller and lack an added one.
func TestControllerRejoinsAChangedQuorum(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 3, "")
	first, lost, removed := s.status(1), s.node(0), s.node(2)
	added := s.join(0) // The lowest ID is the first to start an election.
	s.must(s.changeCommand("add", added.ID)...)
	s.must(s.changeCommand("remove", removed.ID)...)
	removed.Kill()
	for name, lose := range map[string]func(){
		"empty volume": func() { s.startReformatted(lost, first) },
		"corrupt file": func() {
			lost.Kill()
			s.NoError(os.WriteFile(filepath.Join(lost.DataDir(), nodedir.MetadataDir, "controllers.json"), []byte("corrupt"), 0o600))
			lost.Start(t)
		},
		"replace-controller": func() {
			lost.Kill()
			s.loseDisk(lost)
			s.must("storage", "replace-controller", "-c", lost.PropertiesFile())
			lost.Start(t)
		},
	} {
		t.Log(name)
		s.activate(added)
		lose()
		s.awaitRejoined(lost)
	}

	s.startReformatted(removed, first)
	removed.WaitReady(ctx, t)
	if voters := fmt.Sprint(s.voters()); voters != "[0 1 2]" {
		t.Errorf("voters after the removed controller has returned on an empty volume: %s", voters)
	}
}

// TestRunningBrokerRejectsAnEmptyController recovers the quorum from a broker that was running when the only controller lost its volume.
func TestRunningBrokerRejectsAnEmptyController(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := newOperator(ctx, t, cluster.StartSeparate(ctx, t, cluster.Options{Size: 1}, 1, nil))
	first, only, brokers := s.status(1), s.node(0), " -b "+s.Bootstrap()[0]
	s.Must(ctx, "kvorum topic create orders --partitions 100 --replicas 1"+brokers+" && seq 3 | kvorum topic produce orders --partition 0"+brokers)
	s.startReformatted(only, first)
	awaitLog(ctx, t, s.Brokers[0], "does not descend from this broker's history")

	only.Kill()
	cluster.RemoveInUse(t, only.DataDir())
	s.Must(ctx, "kvorum quorum recover execute --to new"+brokers)
	s.Must(ctx, fmt.Sprintf("kvorum storage format -c %s --import new/1", only.PropertiesFile()))
	only.Start(t)
	s.AwaitHealthy(ctx, brokers)
	s.Await(ctx, "kvorum topic consume orders -o :end -f '<%v>'"+brokers, "<1><2><3>")
}
