package core

import (
	"regexp"
	"strings"
	"time"

	"kvorum/broker/telemetry/payload"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/printable"
	"kvorum/protocol/clients"
)

const (
	// gaugeGrace is added to two intervals to give the time for which a push counts toward the gauges. A client can miss one push without a gap.
	gaugeGrace = 10 * time.Second
	// seriesRetention is how long a series without updates is retained. It exceeds the longest time for which a push counts toward the gauges.
	seriesRetention = 3 * defaultInterval
	// maxMetricsPerPush limits the metrics of one push that are aggregated, which bounds the work of a scrape. A Java client has about 100.
	maxMetricsPerPush = 512
	// The limits on labels bound the size of a scrape. A metric name without escape sequences is never truncated.
	maxMetricLabel, maxClientIDLabel, maxSoftwareLabel = 264, 128, 64
	// Other replaces the labels of a Group in an overflow series.
	Other = "(other)"
)

// Group identifies the clients whose metrics are combined. Its fields are printable.
type Group struct {
	Principal, SoftwareName string
	// ClientID is the client ID with * in place of the parts that usually identify one instance.
	ClientID string
}

var otherGroup = Group{Other, Other, Other}

// instancePart matches a UUID or a word of a client ID.
var instancePart = regexp.MustCompile(`[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:alnum:]]+`)

// groupOf returns the group of an instance. It removes UUIDs and decimal and hexadecimal numbers from the client ID, so that producer-1 and
// producer-2 share their series.
func groupOf(in *instance) Group {
	id := instancePart.ReplaceAllStringFunc(in.Client.ClientID, func(part string) string {
		if strings.Trim(part, "0123456789") == "" || len(part) >= 8 && strings.Trim(part, "0123456789abcdefABCDEF-") == "" {
			return "*"
		}
		return part
	})
	return Group{clients.Text(in.Key.Principal), truncate(in.Client.SoftwareName, maxSoftwareLabel), truncate(id, maxClientIDLabel)}
}

// truncate returns a label of at most limit bytes.
func truncate(label string, limit int) string {
	if len(label) <= limit {
		return label
	}
	return strings.ToValidUTF8(label[:limit-len("...")], "") + "..."
}

// SeriesKey identifies an aggregate.
type SeriesKey struct {
	Group
	// Metric is the printable name of the client's metric.
	Metric  string
	Counter bool
}

// Series is the aggregate of one metric over a group of clients.
type Series struct {
	SeriesKey
	// Sum is the total increase of a counter. For a gauge, Sum, Max and Count describe the latest data points of the running instances.
	Sum, Max float64
	Count    int64
}

type series struct {
	Series
	updatedAt time.Time
}

// contribution is the part that the latest push of an instance has in one series. For a cumulative counter, sum is the baseline for the next push.
type contribution struct {
	series   *series
	sum, max float64
	count    int32
}

// aggregates holds the series. If an owner has used its share of labeled, its new groups share one overflow series per metric, so the rate of a
// metric over all its series remains correct. An evicted counter loses only its increase since the last scrape, and restarts from zero.
type aggregates struct {
	labeled, overflow   seriesTable
	overflowed, dropped int64
}

// seriesTable holds a limited number of series. Each is charged to the owner whose push created it.
type seriesTable struct {
	limit  int
	byKey  map[SeriesKey]*series
	shares fair.Ledger[*series]
}

func newAggregates(limits Limits) aggregates {
	return aggregates{
		labeled:  seriesTable{limit: limits.Series, byKey: map[SeriesKey]*series{}},
		overflow: seriesTable{limit: limits.OverflowSeries, byKey: map[SeriesKey]*series{}},
	}
}

// add adds the counters of a push to their series, and returns the contributions that replace the previous contributions of the instance.
func (a *aggregates) add(now time.Time, owner fair.Owner, group Group, totals []payload.Total, previous []contribution) []contribution {
	if excess := len(totals) - maxMetricsPerPush; excess > 0 {
		totals, a.dropped = totals[:maxMetricsPerPush], a.dropped+int64(excess)
	}
	baselines := map[string]float64{}
	for _, c := range previous {
		if c.series.Counter {
			baselines[c.series.Metric] = c.sum
		}
	}
	// The instance retains the result, so its capacity excludes the deltas, which have no contribution.
	retained := 0
	for i := range totals {
		if totals[i].Kind == payload.Gauge || totals[i].Kind == payload.Cumulative {
			retained++
		}
	}
	next := make([]contribution, 0, retained)
	for _, t := range totals {
		var s *series
		if t.Kind != payload.Change { // The value that changed is unknown, so a change cannot be exported.
			s = a.find(owner, SeriesKey{group, t.Name, t.Kind != payload.Gauge})
		}
		if s == nil {
			a.dropped++
			continue
		}
		s.updatedAt = now
		if t.Kind == payload.Delta {
			s.Sum += t.Sum
			continue
		}
		// The first cumulative value is only a baseline, because another broker may have counted it already.
		if baseline, ok := baselines[s.Metric]; ok && t.Kind == payload.Cumulative {
			s.Sum += max(0, t.Sum-baseline)
		}
		next = append(next, contribution{s, t.Sum, t.Max, t.Count})
	}
	return next
}

// find returns the series for a key or the overflow series of its metric, and creates it if necessary. It returns nil if the owner has used its
// share of both tables. The metric name in the key is the one that the client sent.
func (a *aggregates) find(owner fair.Owner, key SeriesKey) *series {
	if s := a.labeled.byKey[key]; s != nil {
		return s // The name equals a label, so it needs no escaping.
	}
	if !a.labeled.admits(owner) {
		if s := a.overflow.byKey[SeriesKey{otherGroup, key.Metric, key.Counter}]; s != nil {
			a.overflowed++
			return s // This name also equals a label.
		}
	}
	key.Metric = truncate(printable.Escape(key.Metric), maxMetricLabel)
	if s := a.labeled.findOrCreate(owner, key); s != nil {
		return s
	}
	key.Group = otherGroup
	s := a.overflow.findOrCreate(owner, key)
	if s != nil {
		a.overflowed++
	}
	return s
}

func (t *seriesTable) admits(owner fair.Owner) bool { return t.shares.Admits(owner, 1, t.limit) }

func (t *seriesTable) findOrCreate(owner fair.Owner, key SeriesKey) *series {
	s := t.byKey[key]
	if s == nil && t.admits(owner) {
		s = &series{Series: Series{SeriesKey: key}}
		t.shares.Admit(s, owner, 1, t.limit, t.remove)
		t.byKey[key] = s
	}
	return s
}

// remove stops exporting a series. A contribution can still refer to it until the next push of its instance.
func (t *seriesTable) remove(s *series) {
	t.shares.Release(s)
	delete(t.byKey, s.SeriesKey)
}

func (a *aggregates) expire(now time.Time) {
	for _, t := range []*seriesTable{&a.labeled, &a.overflow} {
		for _, s := range t.byKey {
			if now.Sub(s.updatedAt) > seriesRetention {
				t.remove(s)
			}
		}
	}
}

// Series returns the aggregates in no particular order. A gauge is omitted if no running instance reports it. Gauges are recomputed from the
// contributions, because a maximum cannot be updated when an instance leaves, and a running sum would accumulate rounding errors.
func (s *Store) Series(now time.Time) []Series {
	s.expire(now)
	for _, in := range s.instances {
		if in.Terminated || now.After(in.gaugesUntil) {
			continue
		}
		for _, c := range in.contributions {
			if to := c.series; !to.Counter {
				if to.Count == 0 || c.max > to.Max {
					to.Max = c.max
				}
				to.Sum, to.Count = to.Sum+c.sum, to.Count+int64(c.count)
			}
		}
	}
	all := make([]Series, 0, len(s.aggregates.labeled.byKey)+len(s.aggregates.overflow.byKey))
	for _, table := range []map[SeriesKey]*series{s.aggregates.labeled.byKey, s.aggregates.overflow.byKey} {
		for _, one := range table {
			if one.Counter || one.Count > 0 {
				all = append(all, one.Series)
			}
			if !one.Counter {
				one.Sum, one.Count = 0, 0
			}
		}
	}
	return all
}
