package listener

import (
	"time"

	"kvorum/protocol"
)

// waitsByDesign is the set of APIs whose handlers wait for the other members of a group because the request asks them to. Their own processing time
// is negligible in comparison.
var waitsByDesign = map[protocol.Key]bool{11: true /* JoinGroup */, 14: true /* SyncGroup */}

// logIfSlow logs a request that took Config.SlowRequest or longer, so that an operator can see which client waits for what. Time that the request
// itself asked to wait does not count, such as a Fetch waiting for records or a JoinGroup waiting for other members. Time spent queued behind another
// request on the connection does count.
//
// The line includes the client, the API, the time in each stage and the sizes. It includes nothing from the body, which may be secret. It is rate
// limited, like every line that peers can trigger.
func (c *conn) logIfSlow(r *Request, s *Served, before protocol.Key) {
	took := s.Behind + s.Total() - s.Parked
	if c.l.cfg.SlowRequest <= 0 || took < c.l.cfg.SlowRequest {
		return
	}
	var behind []any
	if s.Behind > 0 {
		behind = []any{"behind", before.String(), "behind_ms", ms(s.Behind)}
	}
	c.l.cfg.Log.Info("slow request", append([]any{"api", s.Key.String(), "version", s.Version, "client_id", truncateName(r.clientID()),
		"principal", r.Principal.String(), "client", r.Client, "conn", c.id, "correlation_id", r.CorrelationID, "took_ms", ms(took),
		"total_ms", ms(s.Behind + s.Total()), "queue_ms", ms(s.Waited), "local_ms", ms(s.Handled - s.Remote), "remote_ms", ms(s.Remote),
		"parked_ms", ms(s.Parked),
		"send_ms", ms(s.Wrote), "throttle_ms", ms(s.Throttled), "request_bytes", s.RequestBytes, "response_bytes", s.ResponseBytes}, behind...)...)
}

// ms converts d to milliseconds with three decimal places.
func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// maxLoggedName is the maximum number of bytes logged for a name that the peer chose.
const maxLoggedName = 128

func truncateName(name string) string { return truncate(name, maxLoggedName) }

func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return text[:limit] + "..."
}
