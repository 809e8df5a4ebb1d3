package records

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// CheckWrite is a dry run of Write. It validates the options, the topics and the record sizes, calls each for every record, and writes nothing.
func CheckWrite(ctx context.Context, cl connection.Cluster, p *Produce, next func() (*kgo.Record, error), each func(*kgo.Record) error) error {
	c := conn.Of(cl)
	if _, err := p.options(c.Access, &produceErrors{}); err != nil {
		return err
	}
	if err := producible(ctx, c, p); err != nil {
		return err
	}
	known := map[string]bool{}
	for {
		r, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read records: %w", err)
		case r.Topic == "":
			r.Topic = p.Topic
		}
		w := producer{Produce: p}
		if int64(len(r.Key)+len(r.Value)) > p.MaxBytes {
			return w.explain(r, kerr.MessageTooLarge)
		}
		if !known[r.Topic] && !p.CreateTopics {
			within, cancel := c.Within(ctx)
			found, err := c.Admin.ListTopicsWithInternal(within, r.Topic)
			if cancel(); err != nil {
				return fmt.Errorf("look up topic %s: %w", r.Topic, err)
			}
			if err := found[r.Topic].Err; err != nil {
				return w.explain(r, err)
			}
			known[r.Topic] = true
		}
		if err := each(r); err != nil {
			return err
		}
	}
}
