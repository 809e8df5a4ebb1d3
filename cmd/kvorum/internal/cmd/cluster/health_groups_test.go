package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"kvorum/admin/health"
	"kvorum/internal/problem"
)

func TestBucketOutageIsPrintedOnce(t *testing.T) {
	h := &health.Report{Brokers: []int32{1, 2, 3, 4}}
	add := func(id int32, kind problem.Kind, cause, disk string) {
		h.Findings = append(h.Findings, health.Finding{
			Kind: string(kind), Problem: fmt.Sprintf("broker %d: %s", id, cause), Meaning: "consumers wait; " + disk, Remedy: "fix it", ReportedBy: []int32{id},
			Runbook: kind.Runbook(),
		})
	}
	add(1, problem.RemoteStorageUnavailable, "get probe/1: refused", "full in 9 hours")
	add(2, problem.RemoteStorageUnavailable, "get probe/2: refused", "full in 5 minutes")
	add(3, problem.RemoteStorageUnavailable, "no such host", "not filling")
	add(4, problem.RemoteStorageUnavailable, "get probe/4: refused", "full in 9 hours")
	add(1, problem.DiskStalled, "/data1 stalls", "not filling")
	add(2, problem.DiskStalled, "/data2 stalls", "not filling")
	var out strings.Builder
	cmd := new(cobra.Command)
	cmd.SetOut(&out)
	showHealth(cmd, nil, h, 0)
	want := `
broker 1: get probe/1: refused: consumers wait; full in 9 hours
  action: fix it
  runbook: docs/operate/tiered-storage.md#troubleshooting
  on node 2: full in 5 minutes
  reported by node 1,2,4

broker 3: no such host`
	if !strings.Contains(out.String(), want) || strings.Count(out.String(), "action:") != 4 {
		t.Errorf("got:\n%s\nwant four findings that start with:%s", &out, want)
	}
}

func TestSourceOutageListsThePartitionsOfAllBrokers(t *testing.T) {
	finding := func(id int32) health.Finding {
		return health.Finding{
			Kind: string(problem.MirrorFetchFailing), Problem: fmt.Sprintf("mirror dr cannot copy records: dial 10.0.0.%d: refused", id), Remedy: "fix it",
			ReportedBy: []int32{id}, Partitions: []string{fmt.Sprint("orders-", id)},
		}
	}
	groups := groupFindings([]health.Finding{finding(1), finding(2)})
	if len(groups) != 1 || strings.Join(groups[0].Partitions, " ") != "orders-1 orders-2" {
		t.Errorf("got %+v, want one finding with both partitions", groups)
	}
}
