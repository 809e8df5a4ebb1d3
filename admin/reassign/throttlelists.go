package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawconfigs"
)

// The lists of throttled replicas are topic configs that an operator may also have set, and Kafka has no way to annotate them. This package therefore
// marks its entries with a leading zero in the partition number: Kafka reads 07:3 as 7:3, and people do not write it that way. Cleanup removes only
// marked entries, even after the process that added them was killed. The controller's balancer marks its entries with four leading zeros,
// and removes them itself.

// origin identifies the owner of a list entry. Its value is the number of leading zeros.
type origin int

const (
	originExternal origin = iota // set by Apache Kafka's tool or by an operator
	originOwn                    // set by this package for a reassignment
	// originWildcard marks a follower entry of a topic that has more reassignments than a list can hold. The leader list of such a topic is set to *.
	originWildcard
	// originSaved marks an external leader entry that the * replaced. It is saved in the follower list.
	originSaved
	originBalancer // set by the controller's balancer for one of its moves
)

// listed is one PARTITION:BROKER entry of a list.
type listed struct {
	partition int32
	broker    string
	origin    origin
}

func parseListed(entry string) (listed, bool) {
	partition, broker, ok := strings.Cut(entry, ":")
	id, err := strconv.ParseInt(partition, 10, 32)
	if !ok || err != nil {
		return listed{}, false // * is not an entry
	}
	return listed{int32(id), broker, origin(len(partition) - len(strconv.FormatInt(id, 10)))}, true
}

func (l listed) String() string {
	return strings.Repeat("0", int(l.origin)) + strconv.Itoa(int(l.partition)) + ":" + l.broker
}

// throttledReplicas holds a topic's throttle lists by config name.
type throttledReplicas map[string][]string

// maxThrottled is the maximum length of a list, in bytes. Controllers reject config values longer than 32,767 bytes, and the broker that reports a
// list may not have its latest entries yet.
const maxThrottled = 32_000

// fitting returns how many of the entries fit into a list.
func (r throttledReplicas) fitting(key string, entries []string) int {
	remaining := maxThrottled
	for _, entry := range r[key] {
		remaining -= len(entry) + 1
	}
	for i, entry := range entries {
		if remaining -= len(entry) + 1; remaining < 0 {
			return i
		}
	}
	return len(entries)
}

// name returns the config changes that add replicas to the lists, and whether they fit. If one list is *, that list alone throttles the
// reassignments, and the other list gets as many entries as fit.
func (r throttledReplicas) name(more map[string][]listed) (changes []kadm.AlterConfig, fits bool) {
	for _, key := range []string{LeaderReplicas, FollowerReplicas} {
		if slices.Contains(r[key], allReplicas) {
			continue
		}
		var fresh []string
		there := setOf(r[key])
		for _, l := range more[key] {
			if l.origin = originOwn; !there[l.String()] {
				fresh = append(fresh, l.String())
			}
		}
		n := r.fitting(key, fresh)
		if n < len(fresh) && !r.all() {
			return nil, false
		}
		if n > 0 {
			changes = append(changes, change(kadm.AppendConfig, key, fresh[:n]))
		}
	}
	return changes, true
}

func setOf(entries []string) map[string]bool {
	set := make(map[string]bool, len(entries))
	for _, entry := range entries {
		set[entry] = true
	}
	return set
}

func change(op kadm.IncrementalOp, key string, entries []string) kadm.AlterConfig {
	return kadm.AlterConfig{Op: op, Name: key, Value: kadm.StringPtr(strings.Join(entries, ","))}
}

// errThrottleListsFull is the error for reassignments that cannot all be throttled.
var errThrottleListsFull = errors.New("its lists of throttled replicas are too long to add these reassignments: shorten " + LeaderReplicas + " and " +
	FollowerReplicas +
	", or reassign fewer partitions at a time")

// widen returns the config changes for replicas that do not fit into the lists. It throttles every leader of the topic, and as many followers as fit.
func (r throttledReplicas) widen(more map[string][]listed) ([]kadm.AlterConfig, error) {
	var stay, notes, named []string
	for _, entry := range r[LeaderReplicas] {
		if l, ok := parseListed(entry); ok && l.origin == originExternal {
			l.origin = originSaved
			stay = append(stay, l.String())
		}
	}
	for _, entry := range r[FollowerReplicas] {
		if l, _ := parseListed(entry); l.origin == originExternal || l.origin == originBalancer {
			stay = append(stay, entry)
		} else {
			named = append(named, entry)
		}
	}
	for _, l := range more[FollowerReplicas] {
		l.origin = originWildcard
		notes = append(notes, l.String())
	}
	all := slices.Concat(stay, notes, named)
	n := throttledReplicas{}.fitting(FollowerReplicas, all)
	if n <= len(stay) { // at least one marked entry must show that this package set the *
		return nil, errThrottleListsFull
	}
	return []kadm.AlterConfig{
		change(kadm.SetConfig, LeaderReplicas, []string{allReplicas}),
		change(kadm.SetConfig, FollowerReplicas, all[:n]),
	}, nil
}

// release returns the config changes that remove this package's entries, except the entries of moving partitions. For foreign partitions, it also removes
// the external entries.
func (r throttledReplicas) release(moving, foreign map[int32]bool) []kadm.AlterConfig {
	var changes []kadm.AlterConfig
	if back, widened := r.widened(); widened {
		switch {
		case len(moving) > 0:
			return nil // the * may be their only throttle
		case len(back) > 0:
			changes = append(changes, change(kadm.SetConfig, LeaderReplicas, back))
		default:
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: LeaderReplicas})
		}
	}
	for _, key := range []string{LeaderReplicas, FollowerReplicas} {
		over := slices.DeleteFunc(slices.Clone(r[key]), func(entry string) bool {
			l, ok := parseListed(entry)
			return !ok || l.origin == originBalancer || moving[l.partition] || l.origin == originExternal && !foreign[l.partition]
		})
		switch {
		case len(over) == 0:
		case len(over) == len(r[key]):
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
		default:
			changes = append(changes, change(kadm.SubtractConfig, key, over))
		}
	}
	return changes
}

// with returns the lists after applying config changes as a controller would.
func (r throttledReplicas) with(changes []kadm.AlterConfig) throttledReplicas {
	after := throttledReplicas{}
	maps.Copy(after, r)
	for _, c := range changes {
		var value []string
		if c.Value != nil {
			value = strings.Split(*c.Value, ",")
		}
		switch c.Op {
		case kadm.SetConfig:
			after[c.Name] = value
		case kadm.DeleteConfig:
			delete(after, c.Name)
		case kadm.AppendConfig:
			after[c.Name] = slices.Concat(after[c.Name], value)
		case kadm.SubtractConfig:
			gone := setOf(value)
			after[c.Name] = slices.DeleteFunc(slices.Clone(after[c.Name]), func(e string) bool { return gone[e] })
		}
	}
	return after
}

// widened reports whether this package set the leader list to *, and returns the external entries that the * replaced.
func (r throttledReplicas) widened() (back []string, yes bool) {
	if !slices.Contains(r[LeaderReplicas], allReplicas) {
		return nil, false
	}
	for _, entry := range r[FollowerReplicas] {
		l, ok := parseListed(entry)
		yes = yes || ok && (l.origin == originWildcard || l.origin == originSaved)
		if ok && l.origin == originSaved {
			l.origin = originExternal
			back = append(back, l.String())
		}
	}
	return back, yes
}

// has reports whether a replica of the partition is listed, explicitly or by *.
func (r throttledReplicas) has(partition int32) bool { return r.all() || r.Names(partition) }

// Names reports whether a replica of the partition is listed explicitly, other than by the balancer.
func (r throttledReplicas) Names(partition int32) bool {
	for _, entries := range r {
		for _, entry := range entries {
			if l, ok := parseListed(entry); ok && l.partition == partition && l.origin != originBalancer {
				return true
			}
		}
	}
	return false
}

// onlyBalancer reports whether the balancer added every entry of the lists.
func (r throttledReplicas) onlyBalancer() bool {
	for _, entries := range r {
		for _, entry := range entries {
			if l, _ := parseListed(entry); l.origin != originBalancer {
				return false
			}
		}
	}
	return true
}

// all reports whether either list is *.
func (r throttledReplicas) all() bool {
	return slices.Contains(r[LeaderReplicas], allReplicas) || slices.Contains(r[FollowerReplicas], allReplicas)
}

// foreign reports whether another tool has throttled a reassignment. It has if all added replicas have unmarked entries, which would not be set for
// any other reason.
func (r throttledReplicas) foreign(m Moving) bool {
	return len(m.Adding) > 0 && !slices.ContainsFunc(m.Adding, func(b int32) bool {
		return !slices.Contains(r[FollowerReplicas], fmt.Sprintf("%d:%d", m.Partition, b))
	})
}

// readThrottleLists returns the throttle lists of the given topics, omitting topics without any.
func readThrottleLists(ctx context.Context, c *conn.Cluster, names []string) (map[string]throttledReplicas, error) {
	lists := ThrottleLists{}
	return lists, rawconfigs.EachConfigValue(ctx, c, names, lists.add, LeaderReplicas, FollowerReplicas)
}

// ThrottleLists holds the lists of throttled replicas by topic.
//
// Unstable: ThrottleLists is exported only for kvorum's own packages.
type ThrottleLists map[string]throttledReplicas

func (l ThrottleLists) add(topic, key, value string) {
	if l[topic] == nil {
		l[topic] = throttledReplicas{}
	}
	l[topic][key] = strings.Split(value, ",")
}

// ReplicationConfigs reads two kinds of topic configs in one pass: min.insync.replicas and the lists of throttled replicas. If a broker refuses to describe
// some topics, it returns the configs of the others and an error, because an assumed min.insync.replicas would make a restart look safe.
//
// Unstable: ReplicationConfigs is exported only for kvorum's own packages.
func ReplicationConfigs(ctx context.Context, c *conn.Cluster, names []string) (minISR map[string]int, throttled ThrottleLists, err error) {
	minISR, throttled = map[string]int{}, ThrottleLists{}
	err = rawconfigs.RequireConfigs(ctx, c, names, func(topic string, config *kmsg.DescribeConfigsResponseResourceConfig) {
		switch value := conn.OrEmpty(config.Value); {
		case value == "":
		case config.Name == rawconfigs.MinISRKey:
			minISR[topic], _ = strconv.Atoi(strings.TrimSpace(value))
		default:
			throttled.add(topic, config.Name, value)
		}
	}, rawconfigs.MinISRKey, LeaderReplicas, FollowerReplicas)
	return minISR, throttled, err
}
