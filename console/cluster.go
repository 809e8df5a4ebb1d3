package console

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/console/markup"
	"kvorum/console/widget"
)

var clusterRoutes = routes{
	pages: []*page{
		pageOf(page{pattern: "/{$}", api: "/cluster", under: "Cluster", live: always, title: named("Cluster"),
			assets: []string{"uplot.min.css", "uplot.min.js", "chart.js"}}, loadOverview, showOverview),
		pageOf(page{pattern: "/load", api: "/load", under: "Cluster", title: named("Recent activity")}, loadSamples, showSamples),
	},
}

// overview is the data of the cluster page.
type overview struct {
	Health *admin.Health      `json:"health"`
	Info   *admin.ClusterInfo `json:"info"`
	Disks  []admin.LogDir     `json:"log_dirs"`
	// Problems explains the parts that the user is not authorized to see. Health is nil if it is one of them.
	Problems map[string]string `json:"problems,omitempty"`

	samples []sample // served as JSON at /load
}

// healthPart is the key in Problems for the health check.
const healthPart = "health"

// loadOverview must succeed for a user without ACLs, because every user lands on this page after login.
func loadOverview(v *pageRequest) (o overview, err error) {
	switch o.Health, err = v.cluster.Health(v.ctx); {
	case isDenied(err):
		o.Problems = map[string]string{healthPart: "The health check requires the DESCRIBE and DESCRIBE_CONFIGS permissions on the cluster. " +
			"The figures include only the topics that you can access."}
	case err != nil:
		return o, err
	case v.options.Remedies != nil:
		v.options.Remedies(o.Health.Findings)
		v.options.Remedies(o.Health.Warnings)
	}
	if o.Info, err = v.cluster.Info(v.ctx); err != nil {
		return o, err
	}
	o.samples = v.visibleSamples()
	if o.Health == nil { // LogDirs would report each denied request as a failed disk.
		if may, err := v.cluster.May(v.ctx, kmsg.ACLOperationDescribe); err != nil || !may {
			return o, err
		}
	}
	o.Disks, err = v.cluster.LogDirs(v.ctx, nil)
	for i := range o.Disks {
		o.Disks[i].Topics = nil // Per-topic sizes are served at /topics.
	}
	return o, err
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

func showOverview(v *pageRequest, o overview) markup.Part {
	how, findings := showHealth(&o)
	dirs := disksTable(o.Disks)
	if o.Health == nil && o.Disks == nil {
		dirs = widget.Notice("Viewing log directories requires " + describeCluster + ".")
	}
	up, used, capacity := 0, int64(0), int64(0)
	for i := range o.Info.Brokers {
		if o.Info.Brokers[i].State == admin.BrokerUp {
			up++
		}
	}
	for i := range o.Disks {
		if d := &o.Disks[i]; d.TotalBytes > 0 && d.UsableBytes >= 0 {
			used, capacity = used+d.TotalBytes-d.UsableBytes, capacity+d.TotalBytes
		}
	}
	disks := markup.Part(markup.Text("-"))
	if capacity > 0 {
		disks = markup.Text(strconv.FormatInt((100*used+capacity/2)/capacity, 10) + "% used")
	}
	samples := charts(o.samples)
	if len(o.samples) < 2 && len(v.options.Login) == 0 {
		samples = markup.El("p", markup.Class("quiet"), markup.Text("Sampling starts with the first page view. Charts appear in about a minute."))
	}
	return markup.Parts{
		widget.State(how),
		widget.Stats(widget.StatOf("Brokers up", markup.Text(fmt.Sprintf("%d of %d", up, len(o.Info.Brokers)))), widget.StatOf("Topics", widget.Grouped(o.Info.Topics)),
			widget.StatOf("Partitions", widget.Grouped(o.Info.Partitions)), widget.StatOf("Disk usage", disks)),
		findings, samples, brokersTable(o.Info.Brokers), dirs,
		markup.El("p", markup.Class("quiet"), markup.Text("Cluster ID "+o.Info.ClusterID)),
	}
}

func brokersTable(brokers []admin.BrokerInfo) markup.Part {
	var lines [][]markup.Part
	for i := range brokers {
		b := &brokers[i]
		kind := "good"
		if b.State != admin.BrokerUp {
			kind = "bad"
		}
		lines = append(lines, []markup.Part{markup.Number(b.ID), widget.Badge(kind, string(b.State)), markup.Text(b.Host+":") + markup.Number(b.Port), widget.OrDash(b.Rack),
			widget.Grouped(b.Leaders), widget.Grouped(b.Replicas)})
	}
	return widget.Table("Brokers", "No brokers are registered.", append(widget.TextColumns("Broker", "State", "Address", "Rack"), widget.NumberColumns("Leaders", "Replicas")...),
		lines)
}

func disksTable(disks []admin.LogDir) markup.Part {
	var lines [][]markup.Part
	for i := range disks {
		d := &disks[i]
		place, full := markup.Part(markup.Text(d.Dir)), markup.Part(markup.Text("-"))
		if d.Error != "" {
			place = markup.Parts{markup.Text(d.Dir + " "), widget.Badge("bad", d.Error)}
		}
		if used := d.TotalBytes - d.UsableBytes; d.TotalBytes > 0 && d.UsableBytes >= 0 {
			kind := "good"
			if used > d.TotalBytes/10*9 {
				kind = "bad"
			}
			full = markup.Parts{widget.Bar(used, d.TotalBytes, kind), widget.Size(used), markup.Text(" of "), widget.Size(d.TotalBytes)}
		}
		lines = append(lines, []markup.Part{markup.Number(d.Broker), place, full, widget.Size(d.Bytes), widget.Grouped(d.Partitions)})
	}
	return widget.Table("Log directories", "No broker reported its log directories.",
		append(widget.TextColumns("Broker", "Directory", "Disk usage"), widget.NumberColumns("Size", "Replicas")...),
		lines)
}

// finding renders a health finding with its problem, impact and remedy.
func finding(kind string, f admin.Finding) markup.Part {
	parts := markup.Parts{markup.El("h2", widget.Badge(kind, f.Of), markup.Text(f.Problem)), markup.El("p", widget.Prose(f.Meaning)),
		markup.El("p", markup.El("strong", markup.Text("Remedy: ")), widget.Prose(f.Remedy))}
	if len(f.Partitions) > 0 {
		var names markup.Parts
		for _, p := range f.Partitions[:min(len(f.Partitions), shownRows)] {
			names = append(names, markup.El("li", markup.Text(p)))
		}
		if more := len(f.Partitions) - shownRows; more > 0 {
			names = append(names, markup.El("li", markup.Text("and "), widget.Grouped(more), markup.Text(" more")))
		}
		parts = append(parts, markup.El("details", markup.El("summary", widget.Grouped(len(f.Partitions)), markup.Text(" partitions")), markup.El("ul", names)))
	}
	return markup.El("section", markup.Class("finding "+kind), parts)
}
