//go:build processes

package quorum

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/integration/kit/broker"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/internal/testkit/testterminal"
)

// waitTimeout limits each wait for an operation that normally takes a second or two.
const waitTimeout = 2 * time.Minute

// operator runs the commands that change the quorum of a cluster, and checks their results.
type operator struct {
	*cluster.Deployment
	t   *testing.T
	ctx context.Context
}

func newOperator(ctx context.Context, t *testing.T, d *cluster.Deployment) *operator {
	s := &operator{Deployment: d, t: t, ctx: ctx}
	d.Report = func() string {
		q, err := s.describeQuorum()
		return fmt.Sprintf("quorum status: %+v, %v", q, err)
	}
	return s
}

// startQuorum starts controllers with a release version, which may be empty.
func startQuorum(ctx context.Context, t *testing.T, size int, release string) *operator {
	t.Helper()
	return newOperator(ctx, t, cluster.StartKvorum(ctx, t, cluster.Options{Size: size, ReleaseVersion: release}).Deployment(t))
}

// startCluster starts three controllers and a broker, which stops when the test ends.
func startCluster(ctx context.Context, t *testing.T) *operator {
	t.Helper()
	s := startQuorum(ctx, t, 3, "4.3-IV0")
	s.Quorum.Active(ctx, t)
	b, err := broker.Start(ctx, broker.Config{ID: 11, ClusterID: s.Quorum.ClusterID, Controllers: s.Quorum.Addresses, Address: loopback.Address(t)})
	s.NoError(err)
	t.Cleanup(b.Close)
	select {
	case <-b.Unfenced():
	case <-ctx.Done():
		t.Fatal(b.Err())
	}
	return s
}

// TestLostDisk loses the disk of the active controller out of three, replaces it, and then kills each of the other controllers in turn. The quorum
// must stay available.
func TestLostDisk(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	s := startCluster(ctx, t)
	for i := range 20 {
		s.create(fmt.Sprintf("before-%d", i))
	}
	s.healthy()

	lost := s.node(s.Quorum.Active(ctx, t))
	before := s.status(lost.ID)
	s.refuseRunning(lost)
	lost.Kill()
	s.create("while-away")
	s.loseDisk(lost)

	now := s.replace(lost, before)
	cluster.StartReady(ctx, t, lost)
	start := time.Now()
	s.WaitUntil("the new directory is a healthy voter", func() bool {
		st, err := s.describeQuorum()
		return err == nil && st.directory(lost.ID) == now
	})
	t.Logf("caught up and in the voter set %v after it was ready", time.Since(start).Round(time.Millisecond))

	// Any two of the three controllers form a majority, and each controller restarts although its own list of controllers still has the lost directory.
	for i := range s.Quorum.Controllers {
		n := s.node(i)
		if n == lost {
			continue
		}
		n.Kill()
		s.create(fmt.Sprintf("without-%d", n.ID))
		s.exists("before-0", "before-19", "while-away", fmt.Sprintf("without-%d", n.ID))
		cluster.StartReady(ctx, t, n)
		s.healthy()
	}
	s.replaceReformatted(s.node(int(lost.ID)%3), before)
	if st, err := s.describeQuorum(); err != nil || st.directory(lost.ID) != now {
		t.Errorf("final quorum status: got %+v, %v; want directory %s for controller %d", st, err, now, lost.ID)
	}
	for _, c := range s.Quorum.Controllers {
		c.Stop(t)
	}
}

// TestControllerWithOldDirectoryRejoins restores a controller's directory from a copy that lacks metadata that the controller has acknowledged. The
// controller must replace itself.
func TestControllerWithOldDirectoryRejoins(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	s := startCluster(ctx, t)
	n := s.node(0)
	n.Stop(t)
	old := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(old, os.DirFS(n.DataDir())); err != nil {
		t.Fatal(err)
	}
	cluster.StartReady(ctx, t, n)
	for i := range 20 {
		s.create(fmt.Sprintf("since-%d", i))
	}
	s.healthy()
	n.Stop(t)
	s.expectRepairOfOldCopy(n, old)
	n.WaitReady(ctx, t)
	s.healthy()
	s.exists("since-0", "since-19")
	for _, c := range s.Quorum.Controllers {
		c.Stop(t)
	}
}

// expectRepairOfOldCopy starts a controller on an old copy of its directory, and checks that it repairs its metadata log. The active controller knows
// only what this controller has acknowledged to it, not to an earlier leader. If an election has just happened, as on a busy machine, the copy is
// caught up instead, so the function retries.
func (s *operator) expectRepairOfOldCopy(n *cluster.Node, old string) {
	s.t.Helper()
	for range 5 {
		if err := errors.Join(os.RemoveAll(n.DataDir()), os.CopyFS(n.DataDir(), os.DirFS(old))); err != nil {
			s.t.Fatal(err)
		}
		n.Start(s.t)
		if cluster.Until(s.t.Context(), 30*time.Second, func(context.Context) error { return repaired(n) }) == nil {
			return
		}
		s.t.Log("the copy was caught up")
		n.Kill()
	}
	s.t.Fatal("the controller keeps running although its directory is an old copy")
}

// replaceReformatted loses another disk and reformats it with the original list of initial controllers. That list has this controller's old directory
// ID, and the directory of a controller that has since been replaced. replace-controller must handle this state.
func (s *operator) replaceReformatted(n *cluster.Node, first quorumStatus) {
	s.t.Helper()
	n.Kill()
	s.loseDisk(n)
	s.reformat(n, first)
	if out, code := s.run("storage", "replace-controller", "-c", n.PropertiesFile()); code != 0 {
		s.t.Fatalf("replace-controller on a formatted disk: exit status %d\n%s", code, out)
	}
	cluster.StartReady(s.ctx, s.t, n)
	s.healthy()
	s.exists("before-0", "while-away")
}

func (s *operator) node(i int) *cluster.Node { return s.Quorum.Controllers[i].(*cluster.Node) }

// run runs a kvorum command and returns its output and exit status.
func (s *operator) run(args ...string) (string, int) {
	s.t.Helper()
	return s.launch(args...)()
}

// launch starts a kvorum command. The returned function waits for the command and returns its output and exit status.
func (s *operator) launch(args ...string) func() (string, int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, waitTimeout)
	cmd := exec.CommandContext(ctx, s.node(0).Binary, args...)
	cmd.Env = append(os.Environ(), "HOME="+s.Dir, "XDG_CONFIG_HOME=") // Commands without --brokers would otherwise use the user's profile.
	var out, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Start(); err != nil {
		cancel()
		s.t.Fatal(err)
	}
	return func() (string, int) {
		s.t.Helper()
		defer cancel()
		err := cmd.Wait()
		if ctx.Err() != nil {
			s.t.Fatalf("kvorum %v timed out: %s%s", args, &out, &stderr)
		}
		if _, isExit := err.(*exec.ExitError); err != nil && !isExit {
			s.t.Fatal(err)
		}
		return out.String() + stderr.String(), cmd.ProcessState.ExitCode()
	}
}

// must runs a command that must succeed.
func (s *operator) must(args ...string) {
	s.t.Helper()
	if out, code := s.run(args...); code != 0 {
		s.t.Fatalf("%v: exit status %d\n%s", args, code, out)
	}
}

// activate restarts the active controller until n is elected.
func (s *operator) activate(n *cluster.Node) {
	s.t.Helper()
	s.WaitUntil(n.String()+" is active", func() bool {
		s.healthy()
		active := s.node(s.Quorum.Active(s.ctx, s.t))
		if active != n {
			active.Kill()
			cluster.StartReady(s.ctx, s.t, active)
		}
		return active == n
	})
}

// expectFailure runs a command that must fail and print each of the words.
func (s *operator) expectFailure(words []string, args ...string) {
	s.t.Helper()
	out, code := s.run(args...)
	for _, w := range words {
		if code == 0 || !strings.Contains(out, w) {
			s.t.Errorf("kvorum %s: exit status %d, want a failure with %q:\n%s", strings.Join(args, " "), code, w, out)
		}
	}
}

// quorumStatus is the output of `kvorum quorum status -o json`.
type quorumStatus struct {
	ClusterID string `json:"cluster_id"`
	Voters    []struct {
		ID          int32  `json:"id"`
		DirectoryID string `json:"directory_id"`
		Address     string `json:"address"`
	} `json:"voters"`
}

func (q quorumStatus) directory(id int32) string {
	for _, v := range q.Voters {
		if v.ID == id {
			return v.DirectoryID
		}
	}
	return ""
}

// describeQuorum returns the quorum's status, or an error if the quorum is not healthy.
func (s *operator) describeQuorum() (q quorumStatus, err error) {
	s.t.Helper()
	out, code := s.run("quorum", "status", "--bootstrap-controller", strings.Join(s.Quorum.Addresses, ","), "-o", "json")
	if code != 0 {
		return q, fmt.Errorf("exit status %d: %s", code, out)
	}
	return q, json.Unmarshal([]byte(out), &q)
}

// status waits until the quorum is healthy and includes controller id, and returns its status.
func (s *operator) status(id int32) (q quorumStatus) {
	s.t.Helper()
	s.WaitUntil("the quorum is healthy", func() (ok bool) {
		var err error
		q, err = s.describeQuorum()
		return err == nil && q.directory(id) != ""
	})
	return q
}

func (s *operator) healthy() { s.t.Helper(); s.status(1) }

// tryCreate sends CreateTopics to the active controller and returns the topic's error.
func (s *operator) tryCreate(name string) error {
	s.t.Helper()
	for s.ctx.Err() == nil {
		err := cluster.TopicSpec{Name: name, Partitions: 2, Replicas: 1}.RequestAt(s.ctx, s.Quorum.Addresses[s.Quorum.Active(s.ctx, s.t)])
		if _, responded := errors.AsType[*kerr.Error](err); err == nil || responded && !errors.Is(err, kerr.NotController) && !errors.Is(err, kerr.RequestTimedOut) {
			return err
		}
		time.Sleep(50 * time.Millisecond) // The active controller is changing.
	}
	return s.ctx.Err()
}

// create creates a topic. TOPIC_ALREADY_EXISTS is accepted, because the response to an earlier attempt may have been lost.
func (s *operator) create(name string) {
	s.t.Helper()
	if err := s.tryCreate(name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		s.t.Fatalf("create topic %s: %v", name, err)
	}
}

func (s *operator) exists(names ...string) {
	s.t.Helper()
	for _, name := range names {
		if err := s.tryCreate(name); !errors.Is(err, kerr.TopicAlreadyExists) {
			s.t.Errorf("topic %s is lost: creating it again returned %v, want TOPIC_ALREADY_EXISTS", name, err)
		}
	}
}

// decline runs a command on a terminal, and declines the question that it must ask.
func (s *operator) decline(question string, args ...string) {
	s.t.Helper()
	testterminal.Decline(s.ctx, s.t, question, s.node(0).Binary, args...)
}

// loseDisk deletes a node's log directory and checks that the node then fails to start.
func (s *operator) loseDisk(n *cluster.Node) {
	s.t.Helper()
	if err := os.RemoveAll(n.DataDir()); err != nil {
		s.t.Fatal(err)
	}
	s.expectFailure([]string{"storage format"}, "server", "--config", n.PropertiesFile())
}

// refuseRunning checks that a running controller cannot be replaced, either in its own directory or in a new one.
func (s *operator) refuseRunning(n *cluster.Node) {
	s.t.Helper()
	s.expectFailure([]string{"is already a member of the quorum"}, "storage", "replace-controller", "-c", n.PropertiesFile())
	text, err := os.ReadFile(n.PropertiesFile())
	if err != nil {
		s.t.Fatal(err)
	}
	dir := s.t.TempDir()
	other, data := filepath.Join(dir, "server.properties"), filepath.Join(dir, "data")
	if err := os.WriteFile(other, []byte(strings.ReplaceAll(string(text), n.DataDir(), data)), 0o644); err != nil {
		s.t.Fatal(err)
	}
	s.expectFailure([]string{"is still running at", "stop it"}, "storage", "replace-controller", "-c", other)
	if _, err := os.Stat(data); !os.IsNotExist(err) {
		s.t.Errorf("the rejected replacement left %s: %v", data, err)
	}
}

// reformat formats a lost disk with the original initial controllers.
func (s *operator) reformat(n *cluster.Node, q quorumStatus) {
	s.t.Helper()
	var voters []string
	for _, v := range q.Voters {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", v.ID, v.Address, v.DirectoryID))
	}
	n.Format(s.ctx, s.t, s.Quorum.ClusterID, "--initial-controllers", strings.Join(voters, ","), "--release-version", "4.3-IV0")
}

// replace runs `kvorum storage replace-controller` and returns the new directory ID.
func (s *operator) replace(n *cluster.Node, before quorumStatus) string {
	s.t.Helper()
	var plan struct {
		Old      string `json:"old_directory_id"`
		New      string `json:"new_directory_id"`
		Format   bool   `json:"format"`
		Replaced bool   `json:"replaced"`
	}
	command := []string{"storage", "replace-controller", "-c", n.PropertiesFile(), "-o", "json"}
	out, code := s.run(append(command, "--dry-run")...)
	if err := json.Unmarshal([]byte(out), &plan); code != 0 || err != nil || plan.Old != before.directory(n.ID) || !plan.Format ||
		plan.Replaced {
		s.t.Fatalf("dry run: exit status %d, %v\n%s", code, err, out)
	}
	s.decline(fmt.Sprintf("directory %s of controller %d with %s in cluster %s?", plan.Old, n.ID, n.DataDir(), s.Quorum.ClusterID), command...)
	s.decline(fmt.Sprintf("Remove controller %d from the quorum of cluster %s?", n.ID, s.Quorum.ClusterID),
		"quorum", "remove", fmt.Sprint(n.ID), "--bootstrap-controller", strings.Join(s.Quorum.Addresses, ","))
	if _, err := os.Stat(n.DataDir()); !os.IsNotExist(err) {
		s.t.Errorf("the dry run or the declined command left %s: %v", n.DataDir(), err)
	}
	start := time.Now()
	out, code = s.run(command...)
	if err := json.Unmarshal([]byte(out), &plan); code != 0 || err != nil || plan.New == plan.Old || !plan.Replaced {
		s.t.Fatalf("replace-controller: exit status %d, %v\n%s", code, err, out)
	}
	s.t.Logf("replaced after %v", time.Since(start).Round(time.Millisecond))
	s.expectFailure([]string{"already"}, command...)
	return plan.New
}

// TestReplaceAfterTheQuorumHasGrown replaces a controller whose config lacks the active controller, on an empty disk and on a reformatted one.
func TestReplaceAfterTheQuorumHasGrown(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 3, "")
	first, lost := s.status(1), s.node(0)
	added := s.join(0) // The lowest ID is the first to start an election.
	s.must(s.changeCommand("add", added.ID)...)
	for _, reformatted := range []bool{false, true} {
		s.activate(added)
		lost.Kill()
		if s.loseDisk(lost); reformatted {
			s.reformat(lost, first)
		}
		s.must("storage", "replace-controller", "-c", lost.PropertiesFile())
		cluster.StartReady(ctx, t, lost)
		s.healthy()
	}
}
