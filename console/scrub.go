package console

import (
	"errors"
	"fmt"

	"kvorum/admin/scrub"
	"kvorum/console/markup"
	"kvorum/console/web"
	"kvorum/console/widget"
	"kvorum/protocol/scrubbing"
)

// scrubPart is the key in Problems for the scrubber's status.
const scrubPart = "scrub"

// loadScrub adds the status of the broker's scrubber, if it has one.
func (d *brokerDetails) loadScrub(v *web.Request) {
	switch status, err := scrub.Describe(v.Ctx, v.Cluster, d.Address()); {
	case err == nil:
		d.Scrub = &status
	case web.IsDenied(err):
		d.Problems[scrubPart] = "Viewing corruption and repairs requires " + web.DescribeCluster + "."
	case !errors.Is(err, scrub.ErrUnsupported):
		d.Problems[scrubPart] = "Could not load corruption and repairs: " + err.Error()
	}
}

func (d *brokerDetails) showScrub(v *web.Request) markup.Part {
	s := d.Scrub
	if s == nil {
		return noticeIf(d.Problems[scrubPart])
	}
	stats := widget.Stats(widget.StatOf("Open corruption", widget.Grouped(len(s.Findings)+s.OmittedFindings)),
		widget.StatOf("Repairs since start", widget.Grouped(s.Repairs)), widget.StatOf("Oldest unscrubbed data", widget.Duration(s.UnscrubbedMs/1000*1000)))
	if len(s.Findings) == 0 {
		return stats
	}
	var lines [][]markup.Part
	for _, f := range s.Findings {
		kind := "bad"
		if f.State == scrubbing.Repairing {
			kind = "warn"
		}
		lines = append(lines, []markup.Part{
			widget.Link(fmt.Sprintf("%s-%d", f.Topic, f.Partition), "topics", f.Topic), markup.Text(f.Offsets()), widget.Badge(kind, string(f.State)),
			widget.OrDash(f.Detail),
		})
	}
	return markup.Parts{stats, v.Paging(scrubPart).Table("Open corruption", "", widget.TextColumns("Partition", "Offsets", "State", "Detail"), lines)}
}
