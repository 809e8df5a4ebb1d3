package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/console/browse"
	"kvorum/console/markup"
	"kvorum/console/recordview"
	"kvorum/console/web"
	"kvorum/internal/clock"
	"kvorum/internal/printable"
)

const (
	// progressInterval is the minimum time between the events of a search or a live tail.
	progressInterval = 400 * time.Millisecond
	// tailRecords is the number of records in an event of a live tail. More would slow down the browser and scroll by too fast to read.
	tailRecords = 25
	// sessionCheckInterval is the longest time that a stream outlives its session.
	sessionCheckInterval = time.Second

	jsonLines = "application/x-ndjson"
)

var errConsoleStopped = errors.New("the console is shutting down")

// recordStream is a response that can take longer than a page load. It has its own cluster connection, with the credentials of the session.
type recordStream struct {
	*recordview.Request
	cluster *admin.Cluster

	mu        sync.Mutex // guards the fields below, because the stream's watcher writes heartbeats
	w         http.ResponseWriter
	started   bool      // the status has been sent
	lastEvent time.Time // zero unless the response consists of events
}

// streamRecords calls do with a stream for the request, if fewer than limit streams are running. It cancels the context when the client disconnects, the
// session ends or the console stops. It returns the errors that it could not report, because the response had started.
func (c *Console) streamRecords(w http.ResponseWriter, r *http.Request, limit int, do func(context.Context, *recordStream) error) (*recordStream, error) {
	request, err := parseRecordRequest(r)
	s := &recordStream{Request: request, w: w}
	if err == nil {
		err = c.runStream(r.Context(), s, limit, do)
	}
	switch {
	case err == nil || s.started:
		return s, err
	case errors.Is(err, errTooManyStreams), errors.Is(err, errConsoleStopped):
		c.fail(w, r, http.StatusServiceUnavailable, err.Error())
	case errors.Is(err, errSessionExpired):
		c.fail(w, r, http.StatusForbidden, err.Error())
	default:
		c.failRead(w, r, err)
	}
	return s, nil
}

// failRead responds with an error from reading records.
func (c *Console) failRead(w http.ResponseWriter, r *http.Request, err error) {
	if web.IsDenied(err) {
		err = fmt.Errorf("reading records requires %s: %w", web.ReadTopic, err)
	}
	c.fail(w, r, web.StatusOf(classifyRecordError(err)), err.Error())
}

func (c *Console) runStream(ctx context.Context, s *recordStream, limit int, do func(context.Context, *recordStream) error) (err error) {
	sess := sessionOf(ctx)
	owner := sess.owner()
	if err := c.recordStreams.acquire(owner, limit); err != nil {
		return err
	}
	defer c.recordStreams.release(owner)
	// A node's HTTP server has deadlines for a whole request. An error means that the server has none to clear.
	connection := http.NewResponseController(s.w)
	_, _ = connection.SetReadDeadline(time.Time{}), connection.SetWriteDeadline(time.Time{})

	stored := c.sessionActive(sess) // API clients that send credentials with each request have no stored session that could end.
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() { cancel(c.watchStream(ctx, s, stored)) })

	if s.cluster, err = admin.Connect(ctx, c.withCurrentBrokers(sess.access)); err == nil {
		defer s.cluster.Close()
		err = do(ctx, s)
	}
	if err != nil {
		c.connectFailed(sess, err)
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// watchStream sends heartbeats until the stream must end, and returns the reason.
func (c *Console) watchStream(ctx context.Context, s *recordStream, storedSession bool) error {
	ticker := time.NewTicker(sessionCheckInterval)
	defer ticker.Stop()
	for sess := sessionOf(ctx); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-c.livePages.over:
			return errConsoleStopped
		case <-ticker.C:
		}
		if storedSession && !c.sessionActive(sess) {
			return errSessionExpired
		}
		if err := cmp.Or(sess.renew(ctx), s.heartbeat()); err != nil {
			return err
		}
	}
}

// heartbeat sends an empty event if a slow read has kept the stream silent, so that proxies keep the connection open.
func (s *recordStream) heartbeat() error {
	s.mu.Lock()
	due := !s.lastEvent.IsZero() && time.Since(s.lastEvent) >= heartbeatInterval
	s.mu.Unlock()
	if !due {
		return nil
	}
	return s.send(struct{}{})
}

// send writes an event as one line of JSON.
func (s *recordStream) send(event any) error {
	line, err := appendJSONLine(nil, event)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastEvent = time.Now()
	return s.write(line)
}

// sendError writes the last line of a response that has failed.
func (s *recordStream) sendError(err error) {
	_ = s.send(map[string]string{"error": err.Error()}) // A write error means that the client disconnected.
}

// write sends JSON Lines to the client immediately.
func (s *recordStream) write(lines []byte) error {
	if !s.started {
		s.w.Header().Set("Content-Type", jsonLines)
		s.w.Header().Set("X-Accel-Buffering", "no") // Otherwise nginx buffers the events.
		s.started = true
	}
	connection := http.NewResponseController(s.w)
	defer func() { _ = connection.SetWriteDeadline(time.Time{}) }()
	for part := range slices.Chunk(lines, 256<<10) { // The timeout detects a client that has stopped reading, not a slow one.
		_ = connection.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // An error means that deadlines are unsupported.
		if _, err := s.w.Write(part); err != nil {
			return err
		}
	}
	return connection.Flush()
}

func appendJSONLine(to []byte, v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return append(append(to, printable.JSON(text)...), '\n'), err
}

// streamEvents is streamRecords for a response of events. An error becomes the last event.
func (c *Console) streamEvents(w http.ResponseWriter, r *http.Request, limit int, do func(context.Context, *recordStream) error) {
	if s, err := c.streamRecords(w, r, limit, do); err != nil {
		s.sendError(err)
	}
}

func (c *Console) fragment(part markup.Part) string {
	return string(markup.Inner(c.options.PublicURL.Prefix, part))
}

// searchRecords streams the search for one page of matches. Each event has the new matches, latest first, and the report up to those matches.
func (c *Console) searchRecords(w http.ResponseWriter, r *http.Request) {
	c.streamEvents(w, r, maxRecordStreams, func(ctx context.Context, s *recordStream) error {
		scan, err := browse.Start(ctx, s.cluster, &s.Query)
		for done := false; err == nil && !done; {
			records := []records.Record{}
			// The first event is sent after one round, so that a missing permission is still an HTTP status.
			for due := time.Now().Add(progressInterval); !done; {
				found, err := scan.Step(ctx)
				if err != nil {
					return err
				}
				if records, done = append(records, found...), scan.Done(); !s.started || time.Now().After(due) {
					break
				}
			}
			if s.Forward {
				slices.Reverse(records)
			}
			report := scan.Report()
			if web.IsAPIRequest(r) {
				err = s.send(recordPage{Records: records, Report: report})
			} else {
				err = s.send(map[string]string{"rows": c.fragment(recordview.Rows(records)), "report": c.fragment(s.Report(report, true)),
					"pager": c.fragment(s.Pager(report)), "state": string(report.State)})
			}
		}
		return err
	})
}

// tailEvent is a browse.Update for a browser, which receives table rows instead of records.
type tailEvent struct {
	*browse.Update
	Rows string `json:"rows"`
}

// tailRecords streams the records that are written to a topic. The response ends after streamLifetime, so that access is checked again when the client
// resumes from the last cursor.
func (c *Console) tailRecords(w http.ResponseWriter, r *http.Request) {
	c.streamEvents(w, r, maxRecordTails, func(ctx context.Context, s *recordStream) error {
		if !r.URL.Query().Has("limit") || !web.IsAPIRequest(r) {
			s.Limit = tailRecords
		}
		tail, err := browse.Follow(ctx, s.cluster, &s.Query)
		for end := time.Now().Add(streamLifetime); err == nil && time.Now().Before(end); clock.Sleep(ctx, progressInterval) {
			var update *browse.Update
			if update, err = tail.Poll(ctx); err != nil {
				return err
			}
			if web.IsAPIRequest(r) {
				err = s.send(update)
			} else {
				rows := c.fragment(recordview.Rows(update.Records))
				update.Records = nil
				err = s.send(tailEvent{update, rows})
			}
		}
		return err
	})
}
