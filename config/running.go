package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/config/configdef"
)

// Running holds the current values of the broker configs that can be updated dynamically (KIP-226), except for the topic defaults.
type Running struct {
	// Fetchers is num.replica.fetchers, and RecoveryThreads is num.recovery.threads.per.data.dir.
	Fetchers, RecoveryThreads int
	ProducerExpiration        time.Duration
	// AssignmentInterval, StreamsInterval and ShareInterval are group.consumer.assignment.interval.ms, group.streams.assignment.interval.ms and
	// group.share.assignment.interval.ms.
	AssignmentInterval, StreamsInterval, ShareInterval time.Duration
	Cleaner                                            CleanerRules
	// DeadLetterPrefix is errors.deadletterqueue.topic.name.prefix, and CreateDeadLetters is errors.deadletterqueue.auto.create.topics.enable.
	DeadLetterPrefix  string
	CreateDeadLetters bool
	// MaxConnections is max.connections, and MaxPerIP is max.connections.per.ip. Hosts holds the per-host limits by IP address or host name
	// (max.connections.per.ip.overrides). ConnectionRate is the number of new connections accepted per second (max.connection.creation.rate), or 0 for
	// no limit.
	MaxConnections, MaxPerIP int
	Hosts                    map[string]int
	ConnectionRate           float64
	// CordonedDirs lists the entries of log.dirs that cordoned.log.dirs selects.
	CordonedDirs            []string
	Scrub                   Scrub
	SchedulesBackgroundWork bool

	remote RemoteTuning
}

// Running returns the current values of the dynamic broker configs.
func (l Layers) Running() Running {
	r := Running{
		Fetchers: int(l.Number("num.replica.fetchers")), RecoveryThreads: int(l.Number("num.recovery.threads.per.data.dir")),
		ProducerExpiration: l.millis("producer.id.expiration.ms"), AssignmentInterval: l.millis("group.consumer.assignment.interval.ms"),
		StreamsInterval: l.millis("group.streams.assignment.interval.ms"), ShareInterval: l.millis("group.share.assignment.interval.ms"),
		MaxConnections: int(l.Number("max.connections")), MaxPerIP: int(l.Number("max.connections.per.ip")),
		ConnectionRate:          connectionRate(l.Number("max.connection.creation.rate")),
		DeadLetterPrefix:        l.value(nodeIndex["errors.deadletterqueue.topic.name.prefix"]).Text,
		CreateDeadLetters:       l.flag("errors.deadletterqueue.auto.create.topics.enable"),
		CordonedDirs:            l.cordonedDirs(),
		Scrub:                   l.Scrub(),
		SchedulesBackgroundWork: l.flag("kvorum.background.scheduler.enable"),
		remote:                  l.remoteTuning(),
	}
	r.Hosts, _ = parseHostLimits(l.value(nodeIndex[hostLimitsKey]).Text) // invalid entries were already rejected or ignored
	if !l.flag("log.cleaner.enable") {                                   // a static config
		return r
	}
	rate := l.value(nodeIndex["log.cleaner.io.max.bytes.per.second"]).Real
	if rate == math.MaxFloat64 { // the default
		rate = 0
	}
	r.Cleaner = CleanerRules{
		Threads: int(l.Number("log.cleaner.threads")), KeyMemory: l.Number("log.cleaner.dedupe.buffer.size"),
		KeyLoad: l.value(nodeIndex["log.cleaner.io.buffer.load.factor"]).Real, IOMemory: l.Number("log.cleaner.io.buffer.size"),
		BytesPerSecond: rate, Backoff: l.millis("log.cleaner.backoff.ms"),
	}
	return r
}

// Scrub holds kvorum.scrub.interval.ms and kvorum.scrub.bytes.per.second.
type Scrub struct {
	IntervalMs, BytesPerSecond int64
	// LimitsRequests is true if BytesPerSecond is set explicitly. Only then does it also apply to a scrub that an operator has requested.
	LimitsRequests bool
}

// Scrub returns the current configs of the scrubber.
func (l Layers) Scrub() Scrub {
	const rateKey = "kvorum.scrub.bytes.per.second"
	_, _, explicit := l.text(rateKey)
	return Scrub{IntervalMs: l.Number("kvorum.scrub.interval.ms"), BytesPerSecond: l.Number(rateKey), LimitsRequests: explicit}
}

func (l Layers) millis(name string) time.Duration { return milliseconds(l.Number(name)) }

// connectionRate converts max.connection.creation.rate to a rate where 0 means no limit. A configured value of 0, which is allowed per listener,
// becomes one connection per second so that the operator can still connect to undo the change.
func connectionRate(set int64) float64 {
	if set == math.MaxInt32 {
		return 0
	}
	return float64(max(set, 1))
}

// Limits holds the connection limits of one listener.
type Limits struct {
	Max int
	// Rate is the number of new connections accepted per second, or 0 for no limit.
	Rate float64
}

// listenerLimits lists the connection limits that can be set per listener, both dynamically and in server.properties.
var listenerLimits = []string{"max.connections", "max.connection.creation.rate"}

// Limits returns the connection limits of a listener. A listener without its own limits uses the broker-wide values (see Running) as its per-listener
// limits. This also limits the inter-broker listener, whose connections do not count toward the broker-wide total (ConnectionQuotas).
func (l Layers) Limits(listener string) Limits {
	own := func(name string) int64 {
		k := *nodeIndex[name]
		k.Name = listenerPrefix + strings.ToLower(listener) + "." + name
		if _, _, ok := l.text(k.Name); ok {
			return l.value(&k).Int
		}
		return l.Number(name)
	}
	return Limits{Max: int(own("max.connections")), Rate: connectionRate(own("max.connection.creation.rate"))}
}

const (
	hostLimitsKey = "max.connections.per.ip.overrides"
	// maxOverrides limits the number of per-host overrides. The config is a single hand-written line, so real lists are much shorter.
	maxOverrides = 10_000
)

// hostCharacters holds the characters that Apache Kafka allows in a host (Utils.validHostPattern).
const hostCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-%._:"

// parseHostLimits parses a list of host:limit. A host is an IP address or a name that the listener resolves later. It returns the valid entries and
// one error for each invalid entry.
func parseHostLimits(text string) (map[string]int, []error) {
	entries := configdef.SplitList(text)
	if len(entries) > maxOverrides {
		return nil, []error{fmt.Errorf("%s has %d entries, which exceeds the limit of %d", hostLimitsKey, len(entries), maxOverrides)}
	}
	var errs []error
	limits := map[string]int{}
	for _, entry := range entries {
		at := max(0, strings.LastIndexByte(entry, ':'))
		host := strings.Trim(strings.TrimSpace(entry[:at]), "[]")
		limit, err := strconv.ParseInt(strings.TrimSpace(entry[min(at+1, len(entry)):]), 10, 32)
		if host == "" || strings.Trim(host, hostCharacters) != "" || err != nil || limit < 0 {
			errs = append(errs, fmt.Errorf("%s: %q is not of the form host:limit, with an IP address or host name and a non-negative number", hostLimitsKey, entry))
			continue
		}
		limits[host] = int(limit)
	}
	return limits, errs
}

// WithoutEffect returns the sorted names of the dynamic configs that are set but ignored. A broker accepts them, as Apache Kafka does, but has
// nothing to apply them to.
func (l Layers) WithoutEffect() []string {
	var names []string
	for _, layer := range []map[string]string{l.Broker, l.Cluster} {
		for name, text := range layer {
			if !l.applies(name, text) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// applies reports whether a broker uses a dynamic config that it has accepted.
func (l Layers) applies(name, text string) bool {
	base := baseName(name)
	switch k := listenerKey(base); {
	case k == nil: // The name is misspelled, or belongs to a plugin.
		return isProviderConfig(name)
	case k.Effect == Ignored, base != name && !isListenerKey(base):
		return false
	}
	return Layers{Static: l.Static}.Follows(name, text) == nil
}

// threadPoolKeys lists, in sorted order, the configs whose updates Apache Kafka limits relative to the current value
// (DynamicThreadPool.RECONFIGURABLE_CONFIGS and DynamicRemoteLogConfig).
var threadPoolKeys = []string{
	"background.threads", "num.io.threads", "num.recovery.threads.per.data.dir", "num.replica.fetchers", "remote.log.manager.copier.thread.pool.size",
	"remote.log.manager.expiration.thread.pool.size", "remote.log.manager.follower.thread.pool.size", "remote.log.reader.threads",
}

// ValidateRunning checks a dynamic update from the current layers to the next ones. A thread pool can at most double or halve in one update
// (DynamicThreadPool, LogCleaner.validateReconfiguration). Conflicting values are also rejected.
func ValidateRunning(now, next Layers) error {
	if err := newConflict(now, next); err != nil {
		return err
	}
	if err := checkDefaultCopyLag(now, next); err != nil {
		return err
	}
	for _, name := range threadPoolKeys {
		have, want := now.Number(name), next.Number(name)
		switch {
		case want == have:
		case want < have/2:
			return rejectedChange("Dynamic thread count update validation failed for %s=%d, value should be at least half the current value %d",
				name, want, have)
		case want > 2*have:
			return rejectedChange("Dynamic thread count update validation failed for %s=%d, value should not be greater than double the current value %d",
				name, want, have)
		}
	}
	have, want := now.Number("log.cleaner.threads"), next.Number("log.cleaner.threads")
	switch {
	case want == have || !now.flag("log.cleaner.enable"):
	case want < have/2:
		return rejectedChange("Log cleaner threads cannot be reduced to less than half the current value %d", have)
	case want > 2*have:
		return rejectedChange("Log cleaner threads cannot be increased to more than double the current value %d", have)
	}
	for _, layer := range []map[string]string{next.Broker, next.Cluster} {
		for _, name := range slices.Sorted(maps.Keys(layer)) {
			if err := now.Follows(name, layer[name]); err != nil {
				return err
			}
		}
	}
	return cmp.Or(checkPluginUpdate(now.Static, now.Broker, next.Broker), checkPluginUpdate(now.Static, now.Cluster, next.Cluster))
}

// rejectedChange returns the error for an update that the broker rejects. It uses the wording of DynamicBrokerConfig.processReconfiguration.
func rejectedChange(format string, args ...any) error {
	return invalid("Invalid value org.apache.kafka.common.config.ConfigException: %s for configuration Invalid dynamic configuration",
		fmt.Sprintf(format, args...))
}
