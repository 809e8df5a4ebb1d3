package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

func TestOwnershipNeedsAnAbsentOrInheritedGroup(t *testing.T) {
	for local, want := range map[Presence]string{
		{}:                                "[true true true]",
		{Listed: true}:                    "[false false false]",
		{OwnConfigs: true}:                "[false false false]",
		{Mirrored: true, Unrelated: true}: "[false false false]",
		{Mirrored: true}:                  "[false true true]",
		{Mirrored: true, Consumed: true}:  "[false false true]",
		{Mirrored: true, Members: true}:   "[false false true]",
	} {
		equal(t, fmt.Sprintf("%+v", local), []bool{InheritNone.Owns(local), InheritCopies.Owns(local), InheritOriginals.Owns(local)}, want)
	}
}

func TestNameIsReleasedOnlyIfNeitherClusterHasTheGroup(t *testing.T) {
	for name, c := range map[string]struct {
		source, local  Presence
		want, whenFull Disposal
	}{
		"gone":                  {Presence{}, Presence{}, ReleaseName, ReleaseName},
		"the copy remains":      {Presence{}, Presence{Mirrored: true}, KeepEntry, ForgetEntry},
		"running at the source": {Presence{Members: true}, Presence{}, KeepEntry, ForgetEntry},
		"joined locally":        {Presence{}, Presence{Listed: true, Members: true}, KeepEntry, ForgetEntry},
		"only configs remain":   {Presence{}, Presence{OwnConfigs: true}, ReleaseName, ReleaseName},
		"uses other topics":     {Presence{Elsewhere: true}, Presence{}, ReleaseName, ReleaseName},
		"its topic is promoted": {Presence{}, Presence{Elsewhere: true}, ForgetEntry, ForgetEntry},
	} {
		equal(t, name, fmt.Sprint(Dispose(c.source, c.local, false, false), Dispose(c.source, c.local, false, true)), fmt.Sprint(c.want, c.whenFull))
	}
	equal(t, "joined after a promotion", Dispose(Presence{}, Presence{Listed: true, Members: true}, true, false), fmt.Sprint(ForgetEntry))
}

func TestRecopyDoesNotLowerOffsets(t *testing.T) {
	type ends = map[kafka.TopicPartition]kafka.Offset
	tp := kafka.TopicPartition{Topic: "t"}
	g := GroupState{Source: Offsets{tp: {Offset: 9}}, Destination: Offsets{tp: {Offset: 7}}, RecopyEnds: ends{tp: 8}}
	equal(t, "offset", Ledger{}.Plan(g, ends{tp: 2}, time.Time{}).Commit[tp].Offset, "7")
}

func TestDenyACLOutlastsTheAllowACLs(t *testing.T) {
	allow, deny := ACL{Rule: Rule{Permission: kmsg.ACLPermissionTypeAllow}}, ACL{Rule: Rule{Permission: kmsg.ACLPermissionTypeDeny}}
	equal(t, "both obsolete", DeletableACLs([]ACL{deny, allow}, func(ACL) bool { return true }), fmt.Sprint([]ACL{allow, deny}))
	equal(t, "the ALLOW remains", DeletableACLs([]ACL{deny, allow}, ACL.Denies), "[]")
}

func TestUnsupportedGroupConfigsAreNamed(t *testing.T) {
	supported, others := SupportedGroupConfigs(map[string]string{
		"share.isolation.level": "read_committed", "vendor": "1", "streams.assignor.name": strings.Repeat("x", mirror.MaxGroupConfigBytes),
	})
	equal(t, "supported", supported, "map[share.isolation.level:read_committed]")
	equal(t, "others", others, `"streams.assignor.name", "vendor"`)
}

func TestLogStartAdvancesOnlyWhileMirroring(t *testing.T) {
	type s = *mirror.PartitionStatus
	for name, c := range map[string]struct {
		change func(s)
		want   string
	}{
		"mirroring":             {func(s) {}, "8 true"},
		"uncommitted records":   {func(s s) { s.HighWatermark = 5 }, "5 true"},
		"unknown to the leader": {func(s s) { s.SourceStartOffset = -1 }, "-1 false"},
		"another leader epoch":  {func(s s) { s.LeaderEpoch++ }, "8 false"},
		"diverged":              {func(s s) { s.State = mirror.StateDiverged }, "8 false"},
		"gap":                   {func(s s) { s.State = mirror.StateGap }, "8 false"},
		"sealing":               {func(s s) { s.State = mirror.StateSealing }, "8 false"},
	} {
		status := mirror.PartitionStatus{State: mirror.StateMirroring, SourceStartOffset: 9, HighWatermark: 10}
		c.change(&status)
		equal(t, name, fmt.Sprint(NextLogStart(mirror.LogStart{Offset: 8}, status)), c.want)
	}
}

func TestScopeNamesWhatIsLeftOut(t *testing.T) {
	s := Scope{SourceTopics: []string{"orders", "app-repartition"}, SourceGroups: []string{"a", "b"}, Settings: mirror.Settings{Topics: ".*", Groups: "a|b"}}
	equal(t, "matching patterns", s.Unmatched(), "[]")
	s.Settings = mirror.Settings{Topics: "app.*|ordrs", ExcludeTopics: "tmp.*", Groups: "a,b", ExcludeGroups: "c", FollowLogStart: "orders"}
	s.AddConfigs("app-repartition", SourceConfigs{"min.insync.replicas": {"2", true}})
	got := fmt.Sprint(s.Unmatched(), s.NotCopied())
	for _, want := range []string{
		`no topic named "ordrs"`, `--exclude-topics "tmp.*"`, `--groups "a,b" selects no group`, "instead of commas", `--exclude-groups "c"`,
		`--follow-log-start "orders"`, `--follow-log-start: "app-repartition"`, `not selected: "a", "b"`, `min.insync.replicas of these topics: "app-`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s in it", got, want)
		}
	}
}
