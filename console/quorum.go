package console

import (
	"strconv"
	"time"

	"kvorum/admin"
	"kvorum/console/markup"
)

func loadQuorum(v *pageRequest) (*admin.QuorumStatus, error) {
	access := v.access
	access.ThroughBrokers = true
	return access.Quorum(v.ctx)
}

func showQuorum(v *pageRequest, s *admin.QuorumStatus) markup.Part {
	how := markup.Parts{badge("good", "healthy"), markup.Text("All controllers are caught up.")}
	if err := s.Healthy(time.Now()); err != nil {
		how = markup.Parts{badge("bad", "unhealthy"), markup.Text(err.Error() + ".")}
	}
	return markup.Parts{
		quorumViews(v), state(how),
		stats(stat{"Active controller", numberOrDash(int64(s.Leader))}, stat{"Leader epoch", grouped(s.Epoch)}, stat{"High watermark", grouped(s.HighWatermark)}),
		replicas("Controllers", s.Voters, s),
		replicas("Brokers and observers", s.Observers, s),
	}
}

// quorumViews renders the tabs of the quorum pages.
func quorumViews(v *pageRequest) markup.Part {
	return views(v, "Quorum", view{"Status", "/quorum"}, view{"History", "/quorum/changes"}, view{"Diff", "/quorum/diff"})
}

// replicas renders the replication status of the metadata log.
func replicas(caption string, list []admin.QuorumReplica, s *admin.QuorumStatus) markup.Part {
	var lines [][]markup.Part
	columns := append(textColumns("Node", "State"), numberColumns("Log end offset", "Lag", "Last caught up")...)
	if len(list) > 0 && list[0].Address != "" { // The quorum does not know the brokers' addresses.
		columns = append(columns, textColumns("Address")...)
	}
	for _, r := range list {
		var how markup.Part
		switch {
		case r.ID == s.Leader:
			how = badge("lead", "leader")
		case r.LogEndOffset < 0:
			how = badge("bad", "no contact")
		case r.Lag <= 0:
			how = badge("good", "caught up")
		default:
			how = badge("warn", string(grouped(r.Lag))+" behind")
		}
		line := []markup.Part{markup.Number(r.ID), how, numberOrDash(int64(r.LogEndOffset)), numberOrDash(int64(r.Lag)), since(r.CaughtUpMs), orDash(r.Address)}
		lines = append(lines, line[:len(columns)])
	}
	return table(caption, "None.", columns, lines)
}

// justNow is the age below which a time is shown as "now". Healthy nodes catch up at least once per second, so their page does not change between
// refreshes.
const justNow = 3 * time.Second

// since formats the age of a Unix time in milliseconds.
func since(ms int64) markup.Text {
	if ms < 0 {
		return "-"
	}
	ago := time.Since(time.UnixMilli(ms))
	if ago < justNow {
		return "now"
	}
	return markup.Text(strconv.Itoa(int(ago.Seconds())) + " s ago")
}
