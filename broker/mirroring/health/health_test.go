package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

const nowMs = 1_000_000

// describe returns broker 1's description of a healthy mirror that it coordinates, after change has been applied.
func describe(change func(m *mirror.MirrorStatus, orders *mirror.TopicStatus)) mirror.Description {
	m := mirror.MirrorStatus{Name: "dr", Coordinator: 1, Sync: &mirror.SyncStatus{SucceededMs: nowMs}, TopicStatuses: []mirror.TopicStatus{{
		Name: "orders", Topic: mirror.Topic{Phase: mirror.Mirroring}, PartitionCount: 3,
		Partitions: []mirror.PartitionStatus{{Partition: 0, State: mirror.StateMirroring, LagRecords: 1 << 30}, {Partition: 2, State: mirror.StateVerifying}},
	}}}
	change(&m, &m.TopicStatuses[0])
	return mirror.Description{Broker: 1, Mirrors: []mirror.MirrorStatus{m}}
}

func TestProblems(t *testing.T) {
	type change = func(*mirror.MirrorStatus, *mirror.TopicStatus)
	partition := func(state mirror.State, errorMs int64) change {
		return func(_ *mirror.MirrorStatus, t *mirror.TopicStatus) {
			t.Partitions[1] = mirror.PartitionStatus{Partition: 2, State: state, Error: "connection refused", ErrorMs: errorMs}
		}
	}
	finding := func(kind mirror.FindingKind) change {
		return func(m *mirror.MirrorStatus, _ *mirror.TopicStatus) {
			m.Sync.Findings = []mirror.Finding{{Kind: kind, Topic: "orders", Message: "the details"}}
		}
	}
	syncFailing := func(errorMs int64, state mirror.Mirror) change {
		return func(m *mirror.MirrorStatus, _ *mirror.TopicStatus) {
			m.Mirror, m.Sync.Error, m.Sync.ErrorMs = state, "authentication failed", errorMs
		}
	}
	sealing := func(ageMs int64, coordinator kafka.BrokerID) change {
		return func(m *mirror.MirrorStatus, t *mirror.TopicStatus) {
			m.Ended, m.Coordinator, t.Phase, t.SinceMs, t.Stops = true, coordinator, mirror.Sealing, nowMs-ageMs, map[kafka.PartitionID]mirror.StopPoint{0: {}}
		}
	}
	suspectIn := func(phase mirror.Phase) change {
		return func(_ *mirror.MirrorStatus, t *mirror.TopicStatus) {
			t.Phase, t.Suspects = phase, map[kafka.PartitionID]mirror.Suspicion{2: {EndOffset: 9}}
		}
	}
	const verify = "`kvorum mirror verify dr --topics orders --source-config FILE`" // The command cannot use the mirror's credentials.
	for _, test := range []struct {
		name   string
		change change
		// want is the severity, kind and partitions of the only problem, or empty. Its texts must contain text.
		want, text string
	}{
		{"lag alone", func(*mirror.MirrorStatus, *mirror.TopicStatus) {}, "", ""},
		{"diverged", partition(mirror.StateDiverged, 0), "failure mirror-diverged [orders-2]", "`kvorum mirror resume dr --topics orders --truncate`"},
		{"gap", partition(mirror.StateGap, 2*graceMs), "failure mirror-gap [orders-2]", "`kvorum mirror resume dr --topics orders --accept-gap`"},
		{"suspect", suspectIn(mirror.Mirroring), "failure mirror-suspect [orders-2]", verify},
		{"suspect at a failover", suspectIn(mirror.Promoted), "failure mirror-suspect [orders-2]", verify},
		{"recreated", partition(mirror.StateSourceRecreated, 0), "failure mirror-source-recreated [orders-2]", "`kvorum topic delete orders`"},
		{"invalid batch", partition(mirror.StateInvalidBatch, 0), "failure mirror-invalid-batch [orders-2]", "`kvorum mirror resume dr --topics orders`"},
		{"brief outage", partition(mirror.StateRetrying, graceMs), "", ""},
		{"long outage", partition(mirror.StateRetrying, graceMs+1), "failure mirror-fetch-failing [orders-2]", "connection refused"},
		{"long outage between retries", partition(mirror.StateVerifying, graceMs+1), "failure mirror-fetch-failing [orders-2]", "`kvorum mirror failover dr`"},
		{"error before a pause", partition(mirror.StatePaused, graceMs+1), "", ""},
		{"brief sync failure", syncFailing(graceMs, mirror.Mirror{}), "", ""},
		{"long sync failure", syncFailing(graceMs+1, mirror.Mirror{}), "failure mirror-sync-failing []", "authentication failed"},
		{"paused during a sync failure", syncFailing(graceMs+1, mirror.Mirror{Paused: true}), "warning mirror-paused []", "`kvorum mirror resume dr`"},
		{"unfinished reversal", syncFailing(0, mirror.Mirror{Paused: true, Unstarted: true, ReversalOf: 1}), "warning mirror-paused []", "mirror reverse`"},
		{"failed over", syncFailing(graceMs+1, mirror.Mirror{Paused: true, Ended: true}), "", ""},
		{"topic paused", func(_ *mirror.MirrorStatus, t *mirror.TopicStatus) { t.Paused = true }, "warning mirror-paused []", "resume dr --topics orders`"},
		{"no sync yet", func(m *mirror.MirrorStatus, _ *mirror.TopicStatus) { m.Sync = nil }, "", ""},
		{"permission", finding(mirror.MissingPermission), "failure mirror-permission-missing []", "the details"},
		{"topic exists", finding(mirror.TopicExists), "failure mirror-topic-exists []", "--exclude-topics"},
		{"topic rejected", finding(mirror.TopicRejected), "failure mirror-topic-rejected []", "the details"},
		{"source deleted", finding(mirror.SourceDeleted), "warning mirror-source-deleted []", "`kvorum mirror failover dr --topics orders`"},
		{"config pending", finding(mirror.ConfigPending), "warning mirror-config-pending []", "--topics orders --accept-configs`"},
		{"ACL not copied", finding(mirror.ACLNotCopied), "failure mirror-incomplete []", "the details"},
		{"offsets not copied", finding(mirror.OffsetsNotCopied), "failure mirror-incomplete []", "the details"},
		{"limit exceeded", finding(mirror.LimitExceeded), "failure mirror-incomplete []", "the details"},
		{"unsupported config", finding(mirror.UnsupportedConfig), "", ""},
		{"recreated, seen by the leader and the coordinator", func(m *mirror.MirrorStatus, t *mirror.TopicStatus) {
			finding(mirror.SourceRecreated)(m, t)
			partition(mirror.StateSourceRecreated, 0)(m, t)
		}, "failure mirror-source-recreated [orders-2]", "created again"},
		{"sealing", sealing(graceMs, 1), "", ""},
		{"stuck sealing", sealing(graceMs+1, 1), "failure mirror-sealing-stuck [orders-1 orders-2]", "still rejects writes"},
		{"stuck sealing on another coordinator", sealing(graceMs+1, 2), "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			var got []string
			for _, p := range problem.Merge(Problems(describe(test.change), nil, nowMs)) {
				got = append(got, fmt.Sprintf("%s %s %v", map[bool]string{true: "failure", false: "warning"}[p.Fails()], p.Kind, p.Partitions))
				text := p.Summary + p.Impact + p.Remedy
				if !strings.Contains(text, test.text) || p.Impact == "" || !strings.Contains(p.Remedy, "`kvorum ") || !p.Kind.ConcernsMirror() {
					t.Errorf("%+v lacks %q, an impact, a command or the prefix of its kind", p, test.text)
				}
			}
			if strings.Join(got, "; ") != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestManyStoppedTopicsShareAProblem(t *testing.T) {
	all := Problems(describe(func(m *mirror.MirrorStatus, _ *mirror.TopicStatus) {
		for i := range mirror.MaxTopics {
			m.TopicStatuses = append(m.TopicStatuses, mirror.TopicStatus{Name: fmt.Sprint("t", i), Partitions: []mirror.PartitionStatus{{State: mirror.StateGap}}})
		}
	}), nil, nowMs)
	if len(all) != maxTopicsNamed+1 || len(all[maxTopicsNamed].Partitions) != mirror.MaxTopics-maxTopicsNamed {
		t.Errorf("got %d problems, want %d of which the last lists all other partitions", len(all), maxTopicsNamed+1)
	}
}

func TestInvalidEntriesAreReportedWithoutAMirror(t *testing.T) {
	all := Problems(mirror.Description{}, slices.Repeat([]statetable.Invalid{{Name: "dr", Err: errors.New("unknown version")}}, 3), nowMs)
	if len(all) != 1 || all[0].Kind != problem.MirrorStateInvalid || !all[0].Fails() || !strings.HasSuffix(all[0].Summary, "unknown version (and 2 more)") {
		t.Errorf("got %+v", all)
	}
}

func TestHealthAgreesWithTheStatusOnFindings(t *testing.T) {
	for _, f := range findings {
		if (problem.Problem{Kind: f.kind, Case: f.variant}).Fails() != f.finding.Incomplete() {
			t.Errorf("%s: a finding must fail the health check if and only if it makes the mirror incomplete", f.finding)
		}
	}
}

func TestRecheckingEndsWithEvidenceThatTheMirrorWorks(t *testing.T) {
	type change = func(*mirror.MirrorStatus, *mirror.TopicStatus)
	takenOver := func(m *mirror.MirrorStatus, t *mirror.TopicStatus) { m.Coordinator, m.Sync, t.Partitions = 2, nil, nil }
	for name, c := range map[string]struct {
		change   change
		uptimeMs int64
		want     bool
	}{
		"working":             {func(*mirror.MirrorStatus, *mirror.TopicStatus) {}, 0, false},
		"before a fetch":      {func(_ *mirror.MirrorStatus, t *mirror.TopicStatus) { t.Partitions[1].SourceEndOffset = -1 }, graceMs + 1, true},
		"before a sync":       {func(m *mirror.MirrorStatus, _ *mirror.TopicStatus) { m.Sync.SucceededMs = 0 }, graceMs + 1, true},
		"paused":              {func(m *mirror.MirrorStatus, _ *mirror.TopicStatus) { m.Paused, m.Sync = true, nil }, 0, false},
		"just taken over":     {takenOver, graceMs, true},
		"taken over long ago": {takenOver, graceMs + 1, false},
	} {
		if got := Rechecking(describe(c.change), c.uptimeMs); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
