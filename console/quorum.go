package console

import (
	"time"

	"kvorum/admin/quorum"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
)

var quorumRoutes = web.Routes{
	Pages: []*web.Page{
		web.PageOf(web.Page{Pattern: "/quorum", API: "/quorum", Under: "Quorum", Live: web.Always, Title: web.Named("Quorum"),
			Requires: web.DescribeCluster}, loadQuorum, showQuorum),
		web.PageOf(web.Page{Pattern: "/quorum/changes", API: "/quorum/changes", Under: "Quorum", Title: web.Named("Metadata history"),
			Requires: web.ReadMetadataLog}, loadTimeline, showTimeline),
		web.PageOf(web.Page{Pattern: "/quorum/diff", API: "/quorum/diff", Under: "Quorum", Title: web.Named("Metadata diff"),
			Requires: web.ReadMetadataLog}, loadDifference, showDifference),
	},
}

func loadQuorum(v *web.Request) (*quorum.Status, error) {
	access := v.Access
	access.ThroughBrokers = true
	return quorum.Describe(v.Ctx, access)
}

func showQuorum(v *web.Request, s *quorum.Status) markup.Part {
	how := markup.Parts{widget.Badge("good", "healthy"), markup.Text("All controllers are caught up.")}
	if err := s.Healthy(time.Now()); err != nil {
		how = markup.Parts{widget.Badge("bad", "unhealthy"), markup.Text(err.Error() + ".")}
	}
	return markup.Parts{
		quorumViews(v), widget.State(how),
		widget.Stats(widget.StatOf("Active controller", widget.NumberOrDash(int64(s.Leader))), widget.StatOf("Leader epoch", widget.Grouped(s.Epoch)),
			widget.StatOf("High watermark", widget.Grouped(s.HighWatermark))),
		replicas(v.Paging("voters"), "Controllers", s.Voters, s),
		replicas(v.Paging("observers"), "Brokers and observers", s.Observers, s),
	}
}

// quorumViews renders the tabs of the quorum pages.
func quorumViews(v *web.Request) markup.Part {
	return widget.Views(v.URL, "Quorum", widget.View{Name: "Status", Address: "/quorum"}, widget.View{Name: "History", Address: "/quorum/changes"},
		widget.View{Name: "Diff", Address: "/quorum/diff"})
}

// replicas renders the replication status of the metadata log.
func replicas(paging widget.Paging, caption string, list []quorum.Replica, s *quorum.Status) markup.Part {
	var lines [][]markup.Part
	columns := []widget.Column{{Name: "Node"}, {Name: "State"}, {Name: "Log end offset", Number: true, Optional: true}, {Name: "Lag", Number: true},
		{Name: "Last caught up", Number: true}}
	if len(list) > 0 && list[0].Address != "" { // The quorum does not know the brokers' addresses.
		columns = append(columns, widget.Column{Name: "Address", Optional: true})
	}
	for _, r := range list {
		var how markup.Part
		switch {
		case r.ID == s.Leader:
			how = widget.Badge("lead", "leader")
		case r.LogEndOffset < 0:
			how = widget.Badge("bad", "no contact")
		case r.Lag <= 0:
			how = widget.Badge("good", "caught up")
		default:
			how = widget.Badge("warn", widget.Grouped(r.Lag).String()+" behind")
		}
		line := []markup.Part{markup.Number(r.ID), how, widget.NumberOrDash(int64(r.LogEndOffset)), widget.NumberOrDash(int64(r.Lag)), since(r.CaughtUpMs),
			widget.OrDash(r.Address)}
		lines = append(lines, line[:len(columns)])
	}
	return paging.Table(caption, "No other node replicates the metadata log.", columns, lines)
}

// justNow is the age below which a time is shown as "now". Healthy nodes catch up at least once per second, so their page does not change between
// refreshes.
const justNow = 3 * time.Second

// since formats the age of a Unix time in milliseconds.
func since(ms int64) widget.Quantity {
	if ms < 0 {
		return widget.Duration(ms)
	}
	ago := time.Since(time.UnixMilli(ms))
	if ago < justNow {
		return widget.Quantity{Text: "now"}
	}
	age := widget.Duration(ago.Truncate(time.Second).Milliseconds())
	age.Text += " ago"
	return age
}
