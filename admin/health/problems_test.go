package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/conntest"
	"kvorum/config"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// reportingBroker starts a listener that responds to DescribeProblems with report. If report is nil the listener does
// not know the request, like Apache Kafka and earlier releases.
func reportingBroker(
	t *testing.T, id int32, report func(protocol.ProblemsQuery) ([]problem.Problem, error), relays ...protocol.ProblemRelays,
) cluster.BrokerInfo {
	t.Helper()
	h := protocol.NewHandlers[listener.Handler](protocol.Broker)
	if report != nil {
		h.Bind(protocol.KeyDescribeProblems, func(_ context.Context, r *listener.Request) (listener.Response, error) {
			q, err := protocol.ReadProblemsQuery(r.Request)
			if err != nil {
				t.Error(err)
			}
			problems, err := report(q)
			if err != nil {
				return listener.Reply(protocol.Failure(r.Request, err)), nil
			}
			if q.ActiveController && len(relays) > 0 {
				return listener.Reply(protocol.RelayedProblemsResponse(r.Request, problems, relays[0])), nil
			}
			return listener.Reply(protocol.ProblemsResponse(r.Request, problems)), nil
		})
	}
	at, err := config.ParseEndpoint(conntest.Serve(t, h))
	if err != nil {
		t.Fatal(err)
	}
	return cluster.BrokerInfo{ID: id, Host: at.Host, Port: int32(at.Port), State: cluster.BrokerUp}
}

func TestHealthCollectsAndMergesProblems(t *testing.T) {
	setAside := func(partition string) problem.Problem {
		return problem.Problem{Kind: problem.StrayLogs, Summary: "set aside", Partitions: []string{partition}}
	}
	storage := problem.Problem{Kind: problem.ControllerStorageLost, Summary: "storage lost"}
	brokers := []cluster.BrokerInfo{
		reportingBroker(t, 1, nil),
		reportingBroker(t, 2, func(protocol.ProblemsQuery) ([]problem.Problem, error) {
			return nil, errcode.New(errcode.InvalidRequest, "broken")
		}),
		reportingBroker(t, 3, func(q protocol.ProblemsQuery) ([]problem.Problem, error) {
			if q.ActiveController {
				return []problem.Problem{storage, {Kind: "from-a-later-release", Summary: "new"}}, nil
			}
			return []problem.Problem{setAside("orders-0")}, nil
		}),
		reportingBroker(t, 4, func(protocol.ProblemsQuery) ([]problem.Problem, error) {
			return []problem.Problem{setAside("orders-1"), storage}, nil
		}),
	}
	c, h := &conn.Cluster{Access: conn.Access{Timeout: time.Minute}}, &Report{}
	h.addReports(collectProblems(t.Context(), c, brokers, nil, &quorumView{leader: 4, reportsProblems: true}))
	var got []string
	for _, f := range slices.Concat(h.Findings, []Finding{{Of: "warnings"}}, h.Warnings) {
		got = append(got, fmt.Sprintf("%s: %s %v %v", f.Of, f.Problem, f.Partitions, f.ReportedBy))
	}
	want := []string{
		"broker: broker 2 did not report its problems (broken) [] []",
		"controllers: storage lost [] [4]",
		"broker: new [] [4]",
		"warnings:  [] []",
		"broker: set aside [orders-0 orders-1] [3 4]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestReportedProblemsHaveRunbooks(t *testing.T) {
	for kind, want := range map[problem.Kind]string{
		problem.DiskStalled:    "docs/operate/repair.md#stalled-disk",
		"from-a-later-release": "docs/operate/runbooks.md#unknown-finding",
	} {
		h := &Report{}
		h.addReports([]nodeReport{{node: 1, problems: []problem.Problem{{Kind: kind}}}})
		if got := h.Findings[0].Runbook; got != want {
			t.Errorf("%s: got runbook %q, want %q", kind, got, want)
		}
	}
}

func TestUnreachableActiveControllerIsAFindingOnlyIfItKnowsTheRequest(t *testing.T) {
	broker := reportingBroker(t, 1, func(q protocol.ProblemsQuery) ([]problem.Problem, error) {
		if q.ActiveController {
			return nil, errcode.New(errcode.RequestTimedOut, "not forwarded")
		}
		return nil, nil
	})
	for _, knows := range []bool{false, true} {
		c, h := &conn.Cluster{Access: conn.Access{Timeout: time.Minute}}, &Report{}
		h.addReports(collectProblems(t.Context(), c, []cluster.BrokerInfo{broker}, nil, &quorumView{leader: 9, reportsProblems: knows}))
		if found := len(h.Findings) == 1 && strings.HasPrefix(h.Findings[0].Problem, "controller 9 did not report"); found != knows {
			t.Errorf("the controller knows the request: %t; findings: %+v", knows, h.Findings)
		}
	}
}

func TestControllerThatRefusesTheCheckIsUnknownUnlessItsProblemsAreRelayed(t *testing.T) {
	fine := func(protocol.ProblemsQuery) ([]problem.Problem, error) { return nil, nil }
	standby := reportingBroker(t, 8, func(protocol.ProblemsQuery) ([]problem.Problem, error) {
		return nil, errcode.ClusterAuthorizationFailed.Err()
	})
	for name, c := range map[string]struct {
		broker             cluster.BrokerInfo
		findings, warnings int
	}{
		"relayed":                        {reportingBroker(t, 1, fine, protocol.ProblemRelays{Complete: []int32{8}}), 0, 0},
		"not relayed":                    {reportingBroker(t, 1, fine, protocol.ProblemRelays{Complete: []int32{7}}), 1, 0},
		"a standby of 0.10.0":            {reportingBroker(t, 1, fine, protocol.ProblemRelays{Partial: []int32{8}}), 0, 1},
		"an active controller of 0.10.0": {reportingBroker(t, 1, fine), 0, 1},
		"an Apache Kafka broker":         {reportingBroker(t, 1, nil), 0, 1},
	} {
		client, h := &conn.Cluster{Access: conn.Access{Timeout: time.Minute}}, &Report{}
		quorum := &quorumView{leader: 9, reportsProblems: true}
		h.addReports(collectProblems(t.Context(), client, []cluster.BrokerInfo{c.broker}, []cluster.BrokerInfo{standby}, quorum))
		other := func(f Finding) bool {
			return f.Kind != string(problem.CheckUnknown) || !strings.HasPrefix(f.Problem, "controller 8 ")
		}
		if len(h.Findings) != c.findings || len(h.Warnings) != c.warnings || slices.ContainsFunc(slices.Concat(h.Findings, h.Warnings), other) {
			t.Errorf("%s: got the findings %+v and the warnings %+v", name, h.Findings, h.Warnings)
		}
	}
}

func TestUndescribedLogDirectoriesAreUnknown(t *testing.T) {
	c, h := &conn.Cluster{Access: conn.Access{Timeout: time.Minute}}, &Report{}
	h.checkDisks(t.Context(), c, []cluster.BrokerInfo{reportingBroker(t, 1, nil)}, []map[string]string{nil})
	if len(h.Findings) != 1 || h.Findings[0].Kind != string(problem.CheckUnknown) || h.Findings[0].Runbook != problem.CheckUnknown.Runbook() {
		t.Errorf("got %+v", h.Findings)
	}
}
