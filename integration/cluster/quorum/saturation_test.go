//go:build processes

package quorum

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/internal/clock"
	"kvorum/internal/testkit/testtier"
)

// TestStableOnSaturatedDisk writes and fsyncs large files on the nodes' disk.
func TestStableOnSaturatedDisk(t *testing.T) {
	testtier.Soak(t)
	checkStableUnder(t, func(ctx context.Context, _ *cluster.Deployment, written *atomic.Int64) {
		const blocks = 2500
		path, block := filepath.Join(t.TempDir(), "other"), make([]byte, 1<<20)
		for ctx.Err() == nil {
			f, err := os.Create(path)
			for i := 0; i < blocks && err == nil; i++ {
				_, err = f.Write(block)
			}
			if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
				t.Error(err)
				return
			}
			written.Add(blocks * int64(len(block)))
		}
	})
}

// TestStableUnderProduceLoad produces as fast as the cluster accepts records.
func TestStableUnderProduceLoad(t *testing.T) {
	testtier.Soak(t)
	checkStableUnder(t, func(ctx context.Context, d *cluster.Deployment, written *atomic.Int64) {
		if _, err := d.Admin().CreateTopic(ctx, 3, 3, map[string]*string{"retention.bytes": new("100000000"), "file.delete.delay.ms": new("0")}, "load"); err != nil {
			t.Error(err)
			return
		}
		client, value := d.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(2000)), make([]byte, 16<<10)
		rand.Read(value)
		for ctx.Err() == nil {
			client.Produce(ctx, &kgo.Record{Topic: "load", Value: value}, func(_ *kgo.Record, err error) {
				if err == nil {
					written.Add(int64(len(value)))
				}
			})
		}
	})
}

// checkStableUnder runs a load for KVORUM_BUSY on the reference cluster. Admin requests must succeed, and no node may be taken for failed. The temporary
// directory must be on a real disk with 20 GB of free space.
func checkStableUnder(t *testing.T, load func(ctx context.Context, d *cluster.Deployment, written *atomic.Int64)) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("KVORUM_BUSY"), "30m"))
	if err != nil {
		t.Fatal(err)
	}
	d := cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil)
	for _, n := range d.Nodes { // The load would fill the disk between two retention checks of the default interval.
		n.AddProperties(t, map[string]string{"log.retention.check.interval.ms": "5000"})
	}
	d.Start(t.Context())
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	var (
		loading sync.WaitGroup
		written atomic.Int64
		longest time.Duration
	)
	loading.Go(func() { load(ctx, d, &written) })
	admin := kadm.NewClient(d.NewClient(kgo.RequestRetries(0)))
	for i := 0; clock.Sleep(ctx, time.Second); i++ {
		start := time.Now()
		if err := createAndDelete(t.Context(), admin, fmt.Sprint("topic-", i)); err != nil {
			t.Error(err)
		}
		longest = max(longest, time.Since(start))
	}
	loading.Wait()
	t.Logf("the load wrote %.0f MB/s, and five admin requests took at most %v", float64(written.Load())/1e6/duration.Seconds(), longest.Round(time.Millisecond))
	if written.Load() == 0 {
		t.Error("the load wrote nothing")
	}
	for _, message := range []string{"no longer the active controller", "fencing broker ", "demoting broker ", "disk is stalled"} {
		if count := cluster.Logged(t, message, d.Nodes...); count > 0 {
			t.Errorf("the nodes logged %q %d times", message, count)
		}
	}
}

// TestBriefPausesElectNoController pauses the active controller, and then both others, for longer than any election timeout but less than the hang timeout.
func TestBriefPausesElectNoController(t *testing.T) {
	testtier.Soak(t) // Other tests on the same machine would prolong the pauses.
	ctx := t.Context()
	d := cluster.StartReference(ctx, t)
	active := d.ActiveController(ctx)
	for round := range 20 {
		for _, n := range d.Controllers {
			if (n == active) == (round%2 == 0) {
				n.Pause()
			}
		}
		time.Sleep(900 * time.Millisecond)
		for _, n := range d.Controllers {
			n.Resume()
		}
		cluster.CreateTopic(ctx, t, d.Admin(), 1, 1, nil, fmt.Sprint("topic-", round))
	}
	if count := cluster.Logged(t, "no longer the active controller", d.Controllers...); count > 0 {
		t.Errorf("the pauses caused %d elections", count)
	}
}
