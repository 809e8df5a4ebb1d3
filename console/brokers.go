package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/features"
	"kvorum/admin/security"
	"kvorum/console/configform"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/scrubbing"
)

var brokerRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/brokers", API: "/brokers", Under: "Brokers", Live: web.Always, Title: web.Named("Brokers")}, loadBrokers, showBrokers),
		web.PageOf(web.Page{Pattern: "/brokers/{broker}", API: "/brokers/{broker}", Under: "Brokers", Live: web.Always, Title: brokerTitle,
			Assets: []string{"configs.css"}}, loadBroker, showBroker),
		web.PageOf(web.Page{Pattern: "/brokers/{broker}/configs", API: "/brokers/{broker}/configs", Under: "Brokers", Title: brokerTitle,
			Requires: web.DescribeClusterConfigs, Assets: []string{"configs.css"}}, loadBrokerConfigs, showBrokerConfigs),
		web.PageOf(web.Page{Pattern: "/brokers/{broker}/change", API: "/brokers/{broker}/change", Under: "Brokers", Title: brokerTitle,
			Requires: web.DescribeClusterConfigs, Assets: web.EditorAssets}, loadBrokerForm, showBrokerForm),
	},
	Actions: []*web.Action{{Path: "/brokers/{broker}/configure", Under: "Brokers", Plan: planBrokerConfigs, Requires: web.AlterClusterConfigs}},
}

const (
	// trafficWindow is the period over which the traffic figures are averaged.
	trafficWindow = time.Minute
	// logDirsPart is the key in Problems for the log directories.
	logDirsPart = "log_dirs"
)

// brokerStatus is a broker with its version, traffic and disks.
type brokerStatus struct {
	cluster.BrokerActivity
	// MetadataVersion is the latest metadata.version that the broker supports, or "" if it does not report one.
	MetadataVersion string `json:"metadata_version"`
	// The rates are records per second over trafficWindow. They are lower bounds if Unmeasured is positive.
	ProducedRate   float64          `json:"produced_per_second"`
	ReplicatedRate float64          `json:"replicated_per_second"`
	LogDirs        []cluster.LogDir `json:"log_dirs"`
}

// brokerList is the data of the broker list. Problems explains the parts that could not be loaded.
type brokerList struct {
	Brokers  []brokerStatus    `json:"brokers"`
	Problems map[string]string `json:"problems,omitempty"`
}

// brokerDetails is the data of a broker's page. Configs lists the configs that do not have their default values.
type brokerDetails struct {
	brokerStatus
	Configs  configform.Form   `json:"configs"`
	Scrub    *scrubbing.Status `json:"scrub,omitempty"`
	Problems map[string]string `json:"problems,omitempty"`
}

func brokerTitle(v *web.Request) string { return "Broker " + v.PathValue("broker") }

// brokerID returns the broker in the request's path.
func brokerID(v *web.Request) (int32, error) {
	id, err := strconv.ParseUint(v.PathValue("broker"), 10, 31)
	if err != nil {
		return 0, web.BadRequest(fmt.Errorf("invalid broker ID %q: must be a non-negative integer", v.PathValue("broker")))
	}
	return int32(id), nil
}

// loadBrokerStatus loads the wanted brokers, or all brokers.
func loadBrokerStatus(v *web.Request, wanted ...int32) (brokerList, error) {
	list := brokerList{Brokers: []brokerStatus{}, Problems: map[string]string{}}
	var dirs []cluster.LogDir
	var loading sync.WaitGroup
	loading.Go(func() {
		may, err := security.May(v.Ctx, v.Cluster, kmsg.ACLOperationDescribe) // LogDirs would report a denied request as a failed disk.
		if may {
			dirs, err = cluster.LogDirs(v.Ctx, v.Cluster, wanted)
		}
		if err != nil {
			list.Problems[logDirsPart] = "Could not load the log directories: " + err.Error()
		} else if !may {
			list.Problems[logDirsPart] = "Viewing log directories requires " + web.DescribeCluster + "."
		}
	})
	all, err := cluster.Activity(v.Ctx, v.Cluster, time.Now().Add(-trafficWindow), wanted...)
	versions := make([]string, len(all))
	for i := range all {
		if all[i].Answers() {
			loading.Go(func() { versions[i] = supportedMetadataVersion(v, all[i].Address()) })
		}
	}
	loading.Wait()
	for i := range all {
		b := brokerStatus{BrokerActivity: all[i], MetadataVersion: versions[i]}
		b.LogDirs = slices.DeleteFunc(append([]cluster.LogDir{}, dirs...), func(d cluster.LogDir) bool { return d.Broker != b.ID })
		for _, t := range b.Topics {
			b.ProducedRate, b.ReplicatedRate = b.ProducedRate+perSecond(t.Produced), b.ReplicatedRate+perSecond(t.Replicated)
		}
		list.Brokers = append(list.Brokers, b)
	}
	return list, err
}

func perSecond(records int64) float64 { return float64(records) / trafficWindow.Seconds() }

// supportedMetadataVersion returns the latest metadata.version that a broker supports, or "" if the broker does not report it.
func supportedMetadataVersion(v *web.Request, address string) string {
	resp, err := features.Versions(v.Ctx, v.Access, address)
	if err != nil {
		return ""
	}
	for _, f := range resp.SupportedFeatures {
		if f.Name == "metadata.version" {
			return features.LevelOf(f.Name, f.MaxVersion).String()
		}
	}
	return ""
}

func loadBrokers(v *web.Request) (brokerList, error) {
	list, err := loadBrokerStatus(v)
	for _, b := range list.Brokers {
		for i := range b.LogDirs {
			b.LogDirs[i].Topics = nil // Each broker's own page has the sizes of its topics.
		}
	}
	return list, err
}

func loadBroker(v *web.Request) (d brokerDetails, err error) {
	id, err := brokerID(v)
	if err != nil {
		return d, err
	}
	list, err := loadBrokerStatus(v, id)
	if err != nil {
		return d, err
	}
	d = brokerDetails{brokerStatus: list.Brokers[0], Problems: list.Problems}
	if !d.Answers() {
		d.Problems[configsPart] = "The configs are unavailable, because the broker is not responding."
		return d, nil
	}
	d.loadScrub(v)
	switch d.Configs, err = loadBrokerConfigs(v); {
	case web.IsDenied(err):
		d.Problems[configsPart] = "Viewing the configs requires " + web.DescribeClusterConfigs + "."
	case err != nil:
		d.Problems[configsPart] = "Could not load the configs: " + err.Error()
	}
	d.Configs = slices.DeleteFunc(d.Configs, func(f configform.Field) bool { return f.Source == kmsg.ConfigSourceDefaultConfig })
	return d, nil
}

func showBrokers(v *web.Request, list brokerList) markup.Part {
	var lines [][]markup.Part
	var up, unmeasured int
	var produced float64
	size, sizeComplete := int64(-1), true
	for i := range list.Brokers {
		b := &list.Brokers[i]
		if b.State == cluster.BrokerUp {
			up++
		}
		produced, unmeasured = produced+b.ProducedRate, unmeasured+b.Unmeasured
		if b.size() >= 0 {
			size = max(size, 0) + b.size()
		} else {
			sizeComplete = false
		}
		address := markup.Parts{markup.Text(b.Address())}
		if b.Rack != "" {
			address = append(address, markup.El("small", markup.Text("rack "+b.Rack)))
		}
		lines = append(lines, []markup.Part{widget.BrokerLink(b.ID), b.stateBadges(), address,
			unbroken(widget.OrDash(b.MetadataVersion)), diskUsage(b.fullestDisk()), widget.Size(b.size()), widget.Grouped(b.Leaders), widget.Grouped(b.Replicas),
			recordRate(b.ProducedRate, b.Unmeasured)})
	}
	columns := append(widget.TextColumns("Broker", "State", "Address", "Version", "Disk usage"),
		widget.NumberColumns("Size", "Leaders", "Replicas", "Produced")...)
	return markup.Parts{
		widget.Stats(widget.StatOf("Brokers up", markup.Text(fmt.Sprintf("%d of %d", up, len(list.Brokers)))),
			widget.StatOf("Records produced", recordRate(produced, unmeasured)), widget.StatOf("Size of all replicas", web.Partial(widget.Size(size), !sizeComplete))),
		v.Paging("").Table("Brokers", "No brokers are registered.", web.WithOptional(columns, "Address", "Version", "Size", "Leaders", "Replicas"), lines),
		noticeIf(list.Problems[logDirsPart]), brokerFigures(),
	}
}

func showBroker(v *web.Request, d brokerDetails) markup.Part {
	location := d.Address()
	if d.Rack != "" {
		location += " in rack " + d.Rack
	}
	if d.MetadataVersion != "" {
		location += ", version " + d.MetadataVersion
	}
	dirs, configs := noticeIf(d.Problems[logDirsPart]), noticeIf(d.Problems[configsPart])
	if dirs == nil {
		dirs = brokerDisksTable(v, d.LogDirs)
	}
	if configs == nil {
		configs = brokerConfigsTable(v.Paging("configs"), "Configs that are set", "All configs have their default values.", d.Configs)
	}
	return markup.Parts{
		brokerViews(v), widget.State(d.stateBadges(), markup.Text(location)),
		widget.Stats(widget.StatOf("Leaders", widget.Grouped(d.Leaders)),
			widget.StatOf("Replicas", widget.Grouped(d.Replicas)), widget.StatOf("Size", widget.Size(d.size())),
			widget.StatOf("Records produced", recordRate(d.ProducedRate, d.Unmeasured)),
			widget.StatOf("Records replicated", recordRate(d.ReplicatedRate, d.Unmeasured))),
		brokerFigures(), dirs, d.showScrub(v), brokerTopicsTable(v, &d.brokerStatus), configs,
	}
}

// brokerViews renders the tabs of a broker.
func brokerViews(v *web.Request) markup.Part {
	id := v.PathValue("broker")
	all := []widget.View{{Name: "Overview", Address: markup.Path("brokers", id)}, {Name: "All configs", Address: markup.Path("brokers", id, "configs")}}
	if v.AllowChanges {
		all = append(all, widget.View{Name: "Edit configs", Address: markup.Path("brokers", id, "change")})
	}
	return widget.Views(v.URL, "Broker", all...)
}

// brokerFigures explains what the figures on the broker pages measure.
func brokerFigures() markup.Part {
	var list markup.Parts
	for _, figure := range [][2]string{
		{"Produced", "Records per second in the partitions that the broker leads, averaged over the last minute. Records are counted by their timestamps, " +
			"so records that a producer backdates can be missing. Transaction markers and internal topics are included. The Kafka protocol reports " +
			"neither byte rates nor consumer traffic; the broker's metrics have those."},
		{"Replicated", "The same rate for the partitions where the broker is an in-sync follower. A rate with ≥ omits partitions whose leader did not " +
			"respond or whose timestamps are in the future."},
		{"Leaders, replicas", "These counts and the rates include only the topics that you may describe."},
		{"Size", "Bytes in the broker's replicas, without tiered storage."},
		{"Disk usage", "Used space of the file system, including other files. The broker list shows each broker's fullest disk."},
		{"Version", "The latest `metadata.version` that the broker supports, which is named after an Apache Kafka release. The Kafka protocol does not " +
			"report the software version."},
	} {
		list = append(list, markup.El("dt", markup.Text(figure[0])), markup.El("dd", widget.Prose(figure[1])))
	}
	return widget.Collapsible("What these figures measure", markup.El("dl", markup.Class("properties"), list))
}

func (b *brokerStatus) stateBadges() markup.Part {
	badges := markup.Parts{widget.Badge("good", string(b.State))}
	if b.State != cluster.BrokerUp {
		badges = markup.Parts{widget.Badge("bad", string(b.State))}
	}
	if b.OutOfSync > 0 {
		badges = append(badges, markup.El("small", markup.El("span", markup.Class("warn"), widget.Grouped(b.OutOfSync), markup.Text(" out of sync"))))
	}
	if b.Answers() && slices.ContainsFunc(b.LogDirs, func(d cluster.LogDir) bool { return d.Error != "" }) {
		badges = append(badges, widget.Badge("bad", "log directory failed"))
	}
	return badges
}

// size returns the bytes in the broker's replicas, or -1 if a log directory was not reported.
func (b *brokerStatus) size() (total int64) {
	if len(b.LogDirs) == 0 {
		return -1
	}
	for i := range b.LogDirs {
		if b.LogDirs[i].Error != "" {
			return -1
		}
		total += b.LogDirs[i].Bytes
	}
	return total
}

// fullestDisk returns the log directory with the highest disk usage.
func (b *brokerStatus) fullestDisk() cluster.LogDir {
	if len(b.LogDirs) == 0 {
		return cluster.LogDir{}
	}
	return slices.MaxFunc(b.LogDirs, func(x, y cluster.LogDir) int { return cmp.Compare(usedPercent(x), usedPercent(y)) })
}

// usedPercent returns the used space of a log directory's disk, or -1 if it is unknown.
func usedPercent(d cluster.LogDir) int64 {
	if d.TotalBytes <= 0 || d.UsableBytes < 0 {
		return -1
	}
	return int64(100*float64(d.TotalBytes-d.UsableBytes)/float64(d.TotalBytes) + 0.5)
}

// fullDiskPercent is the disk usage above which a disk is highlighted.
const fullDiskPercent = 90

func diskUsage(d cluster.LogDir) markup.Part {
	used, kind := usedPercent(d), "good"
	if used < 0 {
		return widget.NumberOrDash(used)
	} else if used > fullDiskPercent {
		kind = "bad"
	}
	return markup.Parts{widget.Bar(used, 100, kind), widget.Quantity{Text: markup.Number(used) + "%", Value: used}}
}

// recordRate formats records per second. If some replicas are unmeasured, it shows the rate as a lower bound.
func recordRate(rate float64, unmeasured int) widget.Quantity {
	text := widget.Grouped(int64(rate + 0.5)).String()
	if rate > 0 && rate < 10 {
		text = strconv.FormatFloat(rate, 'g', 2, 64)
	}
	if unmeasured > 0 {
		text = "≥ " + text
	}
	return widget.Quantity{Text: markup.Text(text + "/s"), Value: int64(rate * trafficWindow.Seconds())}
}

func brokerDisksTable(v *web.Request, dirs []cluster.LogDir) markup.Part {
	var lines [][]markup.Part
	for _, d := range dirs {
		state, size, replicas := widget.Badge("good", "online"), d.Bytes, int64(d.Partitions)
		if d.Error != "" {
			state, size, replicas = markup.Parts{widget.Badge("bad", "unavailable"), markup.El("small", markup.Text(d.Error))}, -1, -1
		} else if d.Cordoned {
			state = widget.Badge("warn", "cordoned")
		}
		lines = append(lines,
			[]markup.Part{widget.OrDash(d.Dir), state, diskUsage(d), widget.Size(d.TotalBytes), widget.Size(d.UsableBytes),
				widget.Size(size), widget.NumberOrDash(replicas)})
	}
	columns := append(widget.TextColumns("Directory", "State", "Disk usage"), widget.NumberColumns("Capacity", "Free", "Size", "Replicas")...)
	return v.Paging("disks").Table("Log directories", "The broker reported no log directories.", web.WithOptional(columns, "Capacity", "Free", "Replicas"), lines)
}

// hostedTopic is the traffic and disk usage of one broker's replicas of a topic. replicas and bytes are -1 if unknown.
type hostedTopic struct {
	cluster.TopicActivity
	replicas, bytes int64
}

// hostedTopics returns the broker's topics, the busiest and then the largest first.
func (b *brokerStatus) hostedTopics() (all []hostedTopic) {
	index := map[string]int{}
	for _, t := range b.Topics {
		index[t.Topic], all = len(all), append(all, hostedTopic{t, -1, -1})
	}
	for i := range b.LogDirs {
		for _, t := range b.LogDirs[i].Topics {
			at, found := index[t.Topic]
			if !found {
				at = len(all)
				index[t.Topic], all = at, append(all, hostedTopic{TopicActivity: cluster.TopicActivity{Topic: t.Topic}})
			}
			h := &all[at]
			h.replicas, h.bytes = max(h.replicas, 0)+int64(t.Partitions-t.Moving), max(h.bytes, 0)+t.Bytes
		}
	}
	slices.SortFunc(all, func(x, y hostedTopic) int {
		return cmp.Or(cmp.Compare(y.Produced+y.Replicated, x.Produced+x.Replicated), cmp.Compare(y.bytes, x.bytes), strings.Compare(x.Topic, y.Topic))
	})
	return all
}

var hostedTopicOrders = map[string]func(a, b hostedTopic) int{
	"topic":      func(a, b hostedTopic) int { return strings.Compare(a.Topic, b.Topic) },
	"produced":   func(a, b hostedTopic) int { return cmp.Compare(a.Produced, b.Produced) },
	"replicated": func(a, b hostedTopic) int { return cmp.Compare(a.Replicated, b.Replicated) },
	"size":       func(a, b hostedTopic) int { return cmp.Compare(a.bytes, b.bytes) },
	"replicas":   func(a, b hostedTopic) int { return cmp.Compare(a.replicas, b.replicas) },
}

func brokerTopicsTable(v *web.Request, b *brokerStatus) markup.Part {
	all, paging := b.hostedTopics(), v.Paging("topics")
	var lines [][]markup.Part
	for _, t := range web.VisibleItems(&paging, all, hostedTopicOrders) {
		lines = append(lines, []markup.Part{widget.Link(t.Topic, "topics", t.Topic), recordRate(perSecond(t.Produced), b.Unmeasured),
			recordRate(perSecond(t.Replicated), b.Unmeasured), widget.Size(t.bytes), widget.NumberOrDash(t.replicas)})
	}
	empty := "The broker has no replicas."
	if b.size() < 0 {
		empty = "No traffic was measured in the last minute."
	}
	columns := append(widget.TextColumns("Topic"), widget.NumberColumns("Produced", "Replicated", "Size", "Replicas")...)
	return paging.Page("Topics on this broker", empty, web.WithOptional(columns, "Replicated", "Replicas"), lines, len(all))
}

// unbroken keeps a short text on one line.
func unbroken(text markup.Text) markup.Part { return markup.El("span", markup.Class("nowrap"), text) }

// noticeIf renders text as a notice, or returns nil if text is empty.
func noticeIf(text string) markup.Part {
	if text == "" {
		return nil
	}
	return widget.Notice(text)
}
