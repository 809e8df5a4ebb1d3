package undelete

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/disklimit"
	"kvorum/admin/internal/rawconfigs"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/topics"
)

// Restorable indicates whether a topic can be restored after it is deleted.
type Restorable int

// The values are ordered from the worst to the best outcome.
const (
	NotRestorable Restorable = iota
	MaybeRestorable
	FullyRestorable
)

// RestoreForecast predicts whether RestoreTopic can restore a topic that is deleted now.
type RestoreForecast struct {
	Restorable Restorable
	// Window is how long the brokers retain a FullyRestorable topic, provided that their disks do not fill up.
	Window time.Duration
	// Reason explains why the topic is not FullyRestorable.
	Reason string
}

// String returns a predicate for a sentence whose subject is the topic.
func (f RestoreForecast) String() string {
	switch f.Restorable {
	case FullyRestorable:
		return fmt.Sprintf("can be restored for %v after deletion, unless the brokers run low on disk space", f.Window)
	case MaybeRestorable:
		return "may not be restorable after deletion: " + f.Reason
	}
	return "cannot be restored after deletion: " + f.Reason
}

const (
	restoreWindowKey  = "kvorum.topic.restore.window.ms"
	restoreMinFreeKey = "kvorum.topic.restore.min.free.percent"
	// forecastTimeout limits how long an unresponsive broker delays a deletion.
	forecastTimeout = 5 * time.Second
)

// ForecastRestore predicts, for each of the topics that exists, whether it could be restored if it were deleted now. That requires
// an in-sync replica of every partition on a broker that retains deleted topics and has the disk space for it. If a broker does not
// respond, or the principal may not describe it, the forecast is MaybeRestorable rather than an error.
func ForecastRestore(ctx context.Context, c connection.Cluster, names []string) map[string]RestoreForecast {
	if len(names) == 0 {
		return nil
	}
	described, _ := topics.Lookup(ctx, c, names) // The deletion itself reports the topics that cannot be found.
	if len(described) == 0 {
		return nil
	}
	brokers, _ := cluster.Registered(ctx, c) // A broker that is not listed counts as unresponsive.
	policies := make([]restorePolicy, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if req := topics.SizesRequest(described, b.ID); len(req.Topics) > 0 {
			policies[i] = restorePolicyOf(ctx, conn.Of(c), b, req)
		}
	})
	byBroker := map[int32]restorePolicy{}
	for i, b := range brokers {
		byBroker[b.ID] = policies[i]
	}
	forecasts := map[string]RestoreForecast{}
	for _, topic := range described {
		forecasts[topic.Name] = forecastTopic(topic, byBroker)
	}
	return forecasts
}

// restorePolicy is what one broker reported about the conditions under which it retains deleted topics.
type restorePolicy struct {
	configs map[string]string
	dirs    []kmsg.DescribeLogDirsResponseDir
	// dirOf maps each replica to its index in dirs.
	dirOf map[topicpart.Key]int
}

func restorePolicyOf(ctx context.Context, c *conn.Cluster, b *cluster.BrokerInfo, replicas *kmsg.DescribeLogDirsRequest) restorePolicy {
	ctx, cancel := context.WithTimeout(ctx, forecastTimeout)
	defer cancel()
	// Every broker has broker.id, so it distinguishes an Apache Kafka broker from a request that failed.
	configs := rawconfigs.ConfigsOf(ctx, c, b.ID, b.Address(), "broker.id", restoreWindowKey, restoreMinFreeKey, disklimit.MinFreeKey, disklimit.ReserveKey)
	p := restorePolicy{configs: configs, dirOf: map[topicpart.Key]int{}}
	resp, err := conn.Send[*kmsg.DescribeLogDirsResponse](ctx, b.Address(), forecastTimeout, replicas, c.Access.ConnectOptions()...)
	if err != nil {
		return p
	}
	p.dirs = resp.Dirs
	for i, dir := range resp.Dirs {
		for _, topic := range dir.Topics {
			for _, partition := range topic.Partitions {
				if !partition.IsFuture {
					p.dirOf[topicpart.Key{Topic: topic.Topic, Partition: partition.Partition}] = i
				}
			}
		}
	}
	return p
}

// forecastTopic returns the forecast of the worst partition. Each partition is as good as its best in-sync replica.
func forecastTopic(topic topics.Topic, brokers map[int32]restorePolicy) RestoreForecast {
	var partitions []RestoreForecast
	for _, p := range topic.Partitions {
		var replicas []RestoreForecast
		for _, id := range slices.Sorted(slices.Values(p.ISR)) {
			replicas = append(replicas, brokers[id].forecast(id, topicpart.Key{Topic: topic.Name, Partition: p.ID}))
		}
		if len(replicas) == 0 {
			replicas = append(replicas, unknownForecast("partition %d has no in-sync replica", p.ID))
		}
		partitions = append(partitions, slices.MaxFunc(replicas, compareForecasts))
	}
	if len(partitions) == 0 {
		return unknownForecast("its partitions could not be described")
	}
	return slices.MinFunc(partitions, compareForecasts)
}

func compareForecasts(a, b RestoreForecast) int {
	return cmp.Or(cmp.Compare(a.Restorable, b.Restorable), cmp.Compare(a.Window, b.Window))
}

// forecast predicts whether the broker retains one replica.
func (p restorePolicy) forecast(broker int32, replica topicpart.Key) RestoreForecast {
	window, supported := p.configs[restoreWindowKey]
	ms, _ := strconv.ParseInt(window, 10, 64) // The broker has validated its config.
	switch {
	case len(p.configs) == 0:
		return unknownForecast("broker %d did not respond, or denied DESCRIBE_CONFIGS on the cluster", broker)
	case !supported:
		return lostForecast("broker %d does not retain deleted topics (Apache Kafka brokers never do)", broker)
	case ms == 0:
		return lostForecast("broker %d has %s=0", broker, restoreWindowKey)
	case len(p.dirs) == 0:
		return unknownForecast("broker %d did not report its disk space, which requires DESCRIBE on the cluster", broker)
	}
	dirs := p.dirs // A replica that the broker does not list can be in any directory.
	if i, listed := p.dirOf[replica]; listed {
		dirs = dirs[i : i+1]
	}
	for i := range dirs {
		if f, ok := p.checkDisk(broker, &dirs[i]); !ok {
			return f
		}
	}
	return RestoreForecast{Restorable: FullyRestorable, Window: time.Duration(ms) * time.Millisecond}
}

// checkDisk reports whether a log directory has enough free space to retain deleted topics, and otherwise returns the forecast.
func (p restorePolicy) checkDisk(broker int32, dir *kmsg.DescribeLogDirsResponseDir) (RestoreForecast, bool) {
	percent, _ := strconv.ParseInt(p.configs[restoreMinFreeKey], 10, 64)
	limits := disklimit.Defaults()
	maps.Copy(limits, p.configs)
	switch {
	case dir.ErrorCode != 0 || dir.TotalBytes <= 0 || dir.UsableBytes < 0:
		return unknownForecast("log directory %s of broker %d is offline, or its free space is unknown", dir.Dir, broker), false
	case dir.UsableBytes < dir.TotalBytes/100*percent:
		return lostForecast("the disk of broker %d has %d%% free, less than %s=%d", broker, dir.UsableBytes*100/dir.TotalBytes, restoreMinFreeKey, percent), false
	case disklimit.PurgesDeleted(dir, disklimit.Parse(limits)):
		return unknownForecast("the disk of broker %d is nearly full", broker), false
	}
	return RestoreForecast{}, true
}

func lostForecast(format string, args ...any) RestoreForecast {
	return RestoreForecast{Restorable: NotRestorable, Reason: fmt.Sprintf(format, args...)}
}

func unknownForecast(format string, args ...any) RestoreForecast {
	return RestoreForecast{Restorable: MaybeRestorable, Reason: fmt.Sprintf(format, args...)}
}
