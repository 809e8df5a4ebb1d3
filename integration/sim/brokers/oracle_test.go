//go:build linux

package brokers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/admin/storage"
	"kvorum/broker/lifecycle/core"
	"kvorum/integration/kit/history"
	"kvorum/metadatalog/losses"
)

func require(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// converged returns an error until the cluster has recovered from all faults. It reads only the files, so that it does not reveal damage to a broker.
func (w *world) converged() error {
	if all := losses.All(w.image()); len(all) > 0 {
		l := all[0]
		err := fmt.Errorf("no record was lost, but the metadata has the entry %s for %s, offsets %s", l.Cause, l.Subject(), l.Offsets())
		if !l.Cause.Unaccepted() { // Only an operator removes the entry.
			w.must(err)
		}
		return err
	}
	if err := w.inSync(); err != nil {
		return err
	}
	for _, name := range topicNames {
		if err := w.sameFiles(w.topics[name]); err != nil {
			return err
		}
	}
	for _, m := range w.machines {
		if err := w.withoutObsoleteLogs(m); err != nil {
			return err
		}
		for _, p := range m.process.broker.Problems() {
			if p.Fails() {
				return fmt.Errorf("broker %d reports %s: %s", m.id, p.Kind, p.Describe())
			}
		}
	}
	return nil
}

// serving returns an error unless every broker runs and is unfenced.
func (w *world) serving() error {
	for _, m := range w.machines {
		if b := w.image().Broker(m.id); m.process.broker.State() != core.Running || b == nil || !b.Active() {
			return fmt.Errorf("broker %d is in state %v, with the registration %+v", m.id, m.process.broker.State(), b)
		}
	}
	return nil
}

func (w *world) inSync() error {
	for _, name := range topicNames {
		if p := w.image().Partition(w.topics[name].id, 0); len(p.ISR) < len(p.Replicas) || p.Reassigning() || !slices.Contains(p.ISR, p.Leader) {
			return fmt.Errorf("%s is in the state %+v", name, *p)
		}
	}
	return w.serving()
}

// sameFiles returns an error unless the segments of all replicas are intact, and have the same batches and every record that must still exist.
func (w *world) sameFiles(t *topic) error {
	end, seen := t.history.End(), map[history.Offset]storedBatch{}
	for _, m := range w.replicas(t) {
		batches, err := readLog(m.logDir(t))
		if err != nil {
			return err
		}
		var next history.Offset
		for _, b := range batches {
			base := history.Offset(b.BaseOffset())
			if base >= end {
				break
			}
			if err := t.history.CheckGap(next, base, time.Now()); err != nil {
				return fmt.Errorf("broker %d: %w", m.id, err)
			}
			if other, ok := seen[base]; ok && !t.compacted() && !bytes.Equal(b.View, other.View) {
				return fmt.Errorf("%s and %s differ at offset %d", b.file, other.file, base)
			}
			seen[base] = b
			next = history.Offset(b.EndOffset())
		}
		if err := t.history.CheckGap(next, end, time.Now()); err != nil {
			return fmt.Errorf("broker %d: %w", m.id, err)
		}
	}
	return nil
}

// withoutObsoleteLogs returns an error while a broker has a log of a deleted topic, or of a replica that it no longer has. The broker must keep a stray log
// with records that the leader lacks.
func (w *world) withoutObsoleteLogs(m *machine) error {
	if dirs := m.leftovers(w.topics[doomed]); len(dirs) > 0 {
		return fmt.Errorf("the deleted topic's logs %v remain", dirs)
	}
	t := w.topics[moving]
	if _, err := os.Stat(m.logDir(t)); err == nil && !slices.Contains(w.replicas(t), m) {
		return fmt.Errorf("the reassigned log %s remains", m.logDir(t))
	}
	for _, dir := range m.leftovers(t) {
		stray, _ := readLog(dir) // A power loss can have torn the end.
		current, err := readLog(w.replicas(t)[0].logDir(t))
		if err != nil {
			return err
		}
		if len(stray) > len(current) || slices.EqualFunc(stray, current[:len(stray)], func(a, b storedBatch) bool { return bytes.Equal(a.View, b.View) }) {
			return fmt.Errorf("the obsolete log %s remains", dir)
		}
	}
	return nil
}

// audit reads every replica as a consumer. Each must serve all acknowledged records that the topic retains.
func (w *world) audit() {
	for _, name := range topicNames {
		t := w.topics[name]
		for _, m := range w.replicas(t) {
			var scan history.Scan
			end := t.history.End()
			w.await(fmt.Sprintf("the audit of %s on broker %d", name, m.id), func() (err error) {
				scan, err = w.scan(m, t, end)
				return err
			})
			t.history.Audit(scan, time.Now())
			w.coverIf(name == expiring && scan.Start > 0, recordsExpired)
			w.coverIf(name == compacted && len(scan.Records) < int(scan.End-scan.Start), recordsCompacted)
		}
	}
}

// scan reads a replica from its log start offset to an offset.
func (w *world) scan(m *machine, t *topic, end history.Offset) (history.Scan, error) {
	began := time.Now()
	scan, err := w.operator.fetch(context.Background(), m.id, t, 0)
	for err == nil && scan.End < end {
		var more history.Scan
		if more, err = w.operator.fetch(context.Background(), m.id, t, scan.End); err == nil && (more.Start != scan.End || more.End == scan.End) {
			err = fmt.Errorf("the replica does not serve offset %d", scan.End)
		}
		scan.Records = append(scan.Records, more.Records...)
		scan.End = more.End
	}
	scan.Reader = fmt.Sprint("the audit of broker ", m.id)
	scan.Took = time.Since(began)
	return scan, errors.Join(err, t.history.CheckStart(scan.Start, time.Now()))
}

// verify checks all files of a broker that has shut down, including its indexes and manifests.
func (w *world) verify(m *machine) {
	v, err := storage.Verify(context.Background(), m.dir, func(*storage.Verification, int) {})
	w.must(err)
	// A stray keeps the damage for which it was replaced, and a power loss can take its description.
	found := slices.DeleteFunc(v.Findings, func(f storage.FileFinding) bool { return strings.Contains(f.File, "-stray/") })
	w.must(require(len(found) == 0, "the files of broker %d have the findings %+v", m.id, found))
}

// counter returns a metric of a running broker.
func (m *machine) counter(name string) float64 {
	registry := prometheus.NewRegistry()
	m.w.must(registry.Register(m.process.broker.Collector()))
	families, err := registry.Gather()
	m.w.must(err)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	m.w.must(fmt.Errorf("broker %d has no metric %s", m.id, name))
	return 0
}
