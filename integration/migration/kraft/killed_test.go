//go:build processes

package kraft

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	operator "kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/admin/quorum"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/kafka"
	"kvorum/quorum/raft"
)

// TestExportOfKilledControllers kills all controllers and checks that no acknowledged change is lost. Either the export contains the changes, or it
// asks the operator to start the controllers once, after which it contains them.
func TestExportOfKilledControllers(t *testing.T) {
	const changes = 300
	ctx := t.Context()
	q := cluster.StartKvorum(ctx, t, cluster.Options{Size: 3, ReleaseVersion: "4.3-IV0"})
	change := func(from int) (acknowledged int, err error) {
		client, err := kgo.NewClient(kgo.SeedBrokers(q.Addresses[q.Active(ctx, t)]))
		if err != nil {
			return from, err
		}
		defer client.Close()
		for i := from; i < changes; i++ {
			res, err := client.SeedBrokers()[0].Request(ctx, quotaOf(fmt.Sprintf("user-%03d", i)))
			if err == nil {
				err = kerr.ErrorForCode(res.(*kmsg.AlterClientQuotasResponse).Entries[0].ErrorCode)
			}
			if err != nil {
				return i, err
			}
		}
		return changes, nil
	}
	for done, elections := 0, 0; done < changes; elections++ {
		var err error
		if done, err = change(done); err != nil && elections == 10 {
			t.Fatalf("change %d: %v", done, err)
		}
	}
	cluster.Kill(q.Controllers...)

	longest, end := "", kafka.Offset(0)
	rejected := 0
	for _, c := range q.Controllers {
		dir := c.(*cluster.Node).DataDir()
		if r, err := export(t, dir, true); err != nil {
			t.Fatal(err)
		} else if r.EndOffset > end {
			longest, end = dir, r.EndOffset
		}
		switch _, err := export(t, dir, false); {
		case errors.Is(err, raft.ErrPending):
			rejected++
		case err != nil:
			t.Errorf("export of %s: %v", dir, err)
		}
	}
	t.Logf("%d of 3 exports require the controllers to be started first", rejected)
	if got := exported(t, longest, true); got != changes {
		t.Errorf("the longest log has %d of %d acknowledged changes", got, changes)
	}

	for _, c := range q.Controllers {
		c.Start(t)
	}
	awaitCurrent(ctx, t, q)
	for _, c := range q.Controllers {
		c.Stop(t)
	}
	for _, c := range q.Controllers {
		if got := exported(t, c.(*cluster.Node).DataDir(), false); got != changes {
			t.Errorf("after a restart and a clean shutdown, %v has %d of %d changes", c, got, changes)
		}
	}
}

// awaitCurrent waits until every controller has replicated the whole log.
func awaitCurrent(ctx context.Context, t *testing.T, q *cluster.Quorum) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		status, err := quorum.Describe(ctx, operator.Access{Brokers: q.Addresses, Timeout: timeout})
		if err == nil && !slices.ContainsFunc(status.Voters, func(v quorum.Replica) bool { return v.Lag != 0 }) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for all controllers to catch up: %+v, %v", status, err)
		}
	}
}

func quotaOf(user string) *kmsg.AlterClientQuotasRequest {
	entity := kmsg.NewAlterClientQuotasRequestEntryEntity()
	entity.Type, entity.Name = "user", &user
	op := kmsg.NewAlterClientQuotasRequestEntryOp()
	op.Key, op.Value = "producer_byte_rate", 1000
	entry := kmsg.NewAlterClientQuotasRequestEntry()
	entry.Entity, entry.Ops = []kmsg.AlterClientQuotasRequestEntryEntity{entity}, []kmsg.AlterClientQuotasRequestEntryOp{op}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = []kmsg.AlterClientQuotasRequestEntry{entry}
	return req
}

func export(t *testing.T, dir string, pending bool) (*metadata.ExportResult, error) {
	e := &metadata.Export{Source: dir, To: filepath.Join(t.TempDir(), "out"), NodeID: 1, TakePending: pending}
	r, err := e.Run()
	if err == nil && r.QuorumEpoch < r.LastEpoch+1000 {
		t.Errorf("quorum epoch %d is too close to the last epoch %d: brokers may have seen higher epochs", r.QuorumEpoch, r.LastEpoch)
	}
	return r, err
}

// exported returns the number of client quotas in an export of dir.
func exported(t *testing.T, dir string, pending bool) (quotas int) {
	t.Helper()
	to := filepath.Join(t.TempDir(), "out")
	if _, err := (&metadata.Export{Source: dir, To: to, NodeID: 1, TakePending: pending}).Run(); err != nil {
		t.Fatal(err)
	}
	m, err := metadata.Open(to)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	state, err := m.StateAt(metadata.EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	for range state.Image.ClientQuotas() {
		quotas++
	}
	return quotas
}
