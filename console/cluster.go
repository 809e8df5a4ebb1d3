package console

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/cluster"
	"kvorum/admin/health"
	"kvorum/admin/security"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var clusterRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/{$}", API: "/cluster", Under: "Cluster", Live: web.Always, Title: web.Named("Cluster"),
			Assets: chartAssets}, loadOverview, showOverview),
		web.PageOf(web.Page{Pattern: "/load", API: "/load", Under: "Cluster", Title: web.Named("Recent activity")}, loadSamples, showSamples),
	},
}

// overview is the data of the cluster page.
type overview struct {
	Health *health.Report   `json:"health"`
	Info   *cluster.Info    `json:"info"`
	Disks  []cluster.LogDir `json:"log_dirs"`
	// Problems explains the parts that the user is not authorized to see. Health is nil if it is one of them.
	Problems map[string]string `json:"problems,omitempty"`

	samples []sample // served as JSON at /load
}

// shownFindingPartitions is the maximum number of partitions listed under a finding.
const shownFindingPartitions = 200

// healthPart is the key in Problems for the health check.
const healthPart = "health"

// figuresHeadStart is the longest time that the slow requests wait for the first figures, so that they do not compete for the brokers' CPU time.
const figuresHeadStart = 200 * time.Millisecond

// loadOverview must succeed for a user without ACLs, because every user lands on this page after login. The health check and the log directories take
// several times longer than the other figures on a large cluster, and seconds during an outage, so the page shows those figures first.
func loadOverview(v *web.Request) (o overview, err error) {
	var healthErr, infoErr, disksErr error
	var loading sync.WaitGroup
	headStart, endHeadStart := context.WithTimeout(v.Ctx, figuresHeadStart)
	loading.Go(func() {
		<-headStart.Done()
		loading.Go(func() { o.Disks, disksErr = loadDiskUsage(v) })
		o.Health, healthErr = health.Check(v.Ctx, v.Cluster)
	})
	if o.Info, infoErr = cluster.Describe(v.Ctx, v.Cluster); infoErr == nil {
		showPartial(v, func() markup.Part {
			return markup.Parts{widget.State(widget.Badge("quiet", "checking"), markup.Text("The health check is still running.")),
				clusterFigures(o.Info, "Loading…"), brokersTable(v.Paging("brokers"), o.Info.Brokers)}
		})
	}
	endHeadStart()
	o.samples = visibleSamples(v)
	loading.Wait()
	switch {
	case web.IsDenied(healthErr):
		o.Problems = map[string]string{healthPart: "The health check requires the DESCRIBE and DESCRIBE_CONFIGS permissions on the cluster. " +
			"The figures include only the topics that you can access."}
	case healthErr != nil:
		return o, healthErr
	case consoleOf(v).options.Remedies != nil:
		consoleOf(v).options.Remedies(o.Health.Findings)
		consoleOf(v).options.Remedies(o.Health.Warnings)
	}
	return o, cmp.Or(infoErr, disksErr)
}

// loadDiskUsage returns the log directories without their topics, or nil if the user is not authorized to see them.
func loadDiskUsage(v *web.Request) ([]cluster.LogDir, error) {
	// LogDirs would report each denied request as a failed disk.
	if may, err := security.May(v.Ctx, v.Cluster, kmsg.ACLOperationDescribe); err != nil || !may {
		return nil, err
	}
	disks, err := cluster.LogDirs(v.Ctx, v.Cluster, nil)
	for i := range disks {
		disks[i].Topics = nil // Per-topic sizes are served at /topics.
	}
	return disks, err
}

// showHealth renders the status line and the findings.
func showHealth(o *overview) (how, findings markup.Parts) {
	if o.Health == nil {
		return markup.Parts{widget.Badge("quiet", "unknown"), markup.Text(o.Problems[healthPart])}, nil
	}
	for _, f := range o.Health.Findings {
		findings = append(findings, finding("bad", f))
	}
	for _, f := range o.Health.Warnings {
		findings = append(findings, finding("warn", f))
	}
	how = markup.Parts{widget.Badge("good", "healthy"), markup.Text("All brokers are up and all partitions are fully replicated.")}
	if !o.Health.Healthy {
		problems := markup.Text(" problems, most severe first.")
		if len(o.Health.Findings) == 1 {
			problems = " problem."
		}
		how = markup.Parts{widget.Badge("bad", "unhealthy"), markup.Number(len(o.Health.Findings)), problems}
	}
	return how, findings
}

// clusterFigures renders the summary cards.
func clusterFigures(info *cluster.Info, diskUsage markup.Text) markup.Part {
	up := 0
	for i := range info.Brokers {
		if info.Brokers[i].State == cluster.BrokerUp {
			up++
		}
	}
	return widget.Stats(widget.StatOf("Brokers up", markup.Text(fmt.Sprintf("%d of %d", up, len(info.Brokers)))),
		widget.StatOf("Topics", widget.Grouped(info.Topics)), widget.StatOf("Partitions", widget.Grouped(info.Partitions)), widget.StatOf("Disk usage", diskUsage))
}

func showOverview(v *web.Request, o overview) markup.Part {
	how, findings := showHealth(&o)
	dirs := disksTable(v.Paging("dirs"), o.Disks)
	if o.Health == nil && o.Disks == nil {
		dirs = widget.Notice("Viewing log directories requires " + web.DescribeCluster + ".")
	}
	var used, capacity int64
	for i := range o.Disks {
		if d := &o.Disks[i]; d.TotalBytes > 0 && d.UsableBytes >= 0 {
			used, capacity = used+d.TotalBytes-d.UsableBytes, capacity+d.TotalBytes
		}
	}
	disks := markup.Text("-")
	if capacity > 0 {
		disks = markup.Text(strconv.FormatInt((100*used+capacity/2)/capacity, 10) + "% used")
	}
	samples := charts(o.samples)
	if len(o.samples) < 2 && len(consoleOf(v).options.Login) == 0 {
		samples = markup.El("p", markup.Class("quiet"), markup.Text("Sampling starts with the first page view. Charts appear in about a minute."))
	}
	return markup.Parts{
		widget.State(how), clusterFigures(o.Info, disks),
		findings, samples, brokersTable(v.Paging("brokers"), o.Info.Brokers), dirs,
		markup.El("p", markup.Class("quiet"), markup.Text("Cluster ID "), markup.El("code", markup.Text(o.Info.ClusterID))),
	}
}

func brokersTable(paging widget.Paging, brokers []cluster.BrokerInfo) markup.Part {
	var lines [][]markup.Part
	for i := range brokers {
		b := &brokers[i]
		kind := "good"
		if b.State != cluster.BrokerUp {
			kind = "bad"
		}
		lines = append(lines, []markup.Part{widget.BrokerLink(b.ID), widget.Badge(kind, string(b.State)), markup.Text(b.Address()), widget.OrDash(b.Rack),
			widget.Grouped(b.Leaders), widget.Grouped(b.Replicas)})
	}
	return paging.Table("Brokers", "No brokers are registered.", []widget.Column{{Name: "Broker"}, {Name: "State"}, {Name: "Address", Optional: true},
		{Name: "Rack", Optional: true}, {Name: "Leaders", Number: true}, {Name: "Replicas", Number: true}}, lines)
}

func disksTable(paging widget.Paging, disks []cluster.LogDir) markup.Part {
	var lines [][]markup.Part
	for i := range disks {
		d := &disks[i]
		place, full := markup.Part(markup.Text(d.Dir)), markup.Part(markup.Text("-"))
		size, replicas := d.Bytes, int64(d.Partitions)
		if d.Error != "" {
			place = markup.Parts{markup.Text(d.Dir + " "), widget.Badge("bad", d.Error)}
			size, replicas = -1, -1 // unknown
		}
		if used := d.TotalBytes - d.UsableBytes; d.TotalBytes > 0 && d.UsableBytes >= 0 {
			kind := "good"
			if used > d.TotalBytes/10*9 {
				kind = "bad"
			}
			full = markup.Parts{widget.Bar(used, d.TotalBytes, kind), widget.Size(used), markup.Text(" of "), widget.Size(d.TotalBytes)}
		}
		lines = append(lines, []markup.Part{widget.BrokerLink(d.Broker), place, full, widget.Size(size), widget.NumberOrDash(replicas)})
	}
	return paging.Table("Log directories", "No broker reported its log directories.", []widget.Column{{Name: "Broker"}, {Name: "Directory"},
		{Name: "Disk usage"}, {Name: "Size", Number: true, Optional: true}, {Name: "Replicas", Number: true, Optional: true}}, lines)
}

// finding renders a health finding with its problem, impact, remedy and runbook. The runbook is not a link, because the console does not serve
// the manual.
func finding(kind string, f health.Finding) markup.Part {
	parts := markup.Parts{markup.El("h2", widget.Badge(kind, f.Of), markup.Text(f.Problem)), markup.El("p", widget.Prose(f.Meaning)),
		markup.El("p", markup.El("strong", markup.Text("Remedy: ")), widget.Prose(f.Remedy)),
		markup.El("p", markup.El("strong", markup.Text("Runbook: ")), markup.El("code", markup.Text(f.Runbook)))}
	if len(f.Partitions) > 0 {
		var names markup.Parts
		for _, p := range f.Partitions[:min(len(f.Partitions), shownFindingPartitions)] {
			names = append(names, markup.El("li", markup.Text(p)))
		}
		if more := len(f.Partitions) - shownFindingPartitions; more > 0 {
			names = append(names, markup.El("li", markup.Text("and "), widget.Grouped(more), markup.Text(" more")))
		}
		parts = append(parts, widget.Collapsible("Affected partitions: "+widget.Grouped(len(f.Partitions)).String(), markup.El("ul", names)))
	}
	return markup.El("section", markup.Class("finding "+kind), parts)
}
