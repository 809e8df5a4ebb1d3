package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/problem"
)

const (
	// checkInterval is how long health checks and metrics may lag behind the files that a node depends on.
	checkInterval = 2 * time.Second
	// reminderInterval is how often the log repeats a problem that persists.
	reminderInterval = 24 * time.Hour
)

// check returns the problems of one external dependency.
type check func() []problem.Problem

// dependencies monitors what a node needs from outside the cluster (docs/operate/dependencies.md). It runs for the whole life of the node, because an
// expired certificate can be the reason that the node does not finish starting. The zero value is empty. It is safe for concurrent use.
type dependencies struct {
	mu     sync.Mutex // never held during a check
	checks map[string]check
	polled map[string]check
}

// add registers a check that does not block. It replaces an earlier check with the same name.
func (d *dependencies) add(name string, c check) { d.register(&d.checks, name, c) }

// poll registers a check that reads files. Health checks receive its latest result.
func (d *dependencies) poll(name string, c check) {
	d.refresh(name, c)
	d.register(&d.polled, name, c)
}

func (d *dependencies) refresh(name string, c check) {
	found := c()
	d.add(name, func() []problem.Problem { return found })
}

func (d *dependencies) register(in *map[string]check, name string, c check) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if *in == nil {
		*in = map[string]check{}
	}
	(*in)[name] = c
}

func (d *dependencies) registered() (checks, polled map[string]check) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.checks), maps.Clone(d.polled)
}

// problems returns the current problems. It does not block.
func (d *dependencies) problems() (all []problem.Problem) {
	checks, _ := d.registered()
	for _, name := range slices.Sorted(maps.Keys(checks)) {
		all = append(all, checks[name]()...)
	}
	return problem.Merge(all)
}

// run repeats the polled checks and logs their problems, until ctx is done.
func (d *dependencies) run(ctx context.Context, logger *slog.Logger, current check) {
	var logged map[string]time.Time
	for clock.Sleep(ctx, checkInterval) {
		_, polled := d.registered()
		for name, c := range polled {
			d.refresh(name, c)
		}
		logged = logProblems(ctx, logger, current(), logged)
	}
}

// logMessages holds the log message for each condition that only a check detects. Components log their own failed operations.
var logMessages = map[problem.Kind]string{
	problem.CertificateExpiring:       "TLS certificate expires soon",
	problem.CertificateInvalid:        "TLS certificate has expired or is not valid yet",
	problem.RaftCertificateUntrusted:  "Raft certificate is not trusted",
	problem.KeytabUnusable:            "Kerberos keytab is unusable",
	problem.ConfigProviderUnavailable: "config provider is unavailable",
	problem.NodePasswordOutdated:      "the password of this node is outdated",
	problem.DefaultLogDir:             "log.dirs is not set",
	problem.DNSFailing:                "DNS lookups fail",
	problem.KDCUnreachable:            "Kerberos KDC is unreachable",
	problem.KerberosLoginFailed:       "Kerberos login failed",
}

// logProblems logs the problems that are new or due for a reminder. before and the result map each problem to the time at which it was last logged.
func logProblems(ctx context.Context, logger *slog.Logger, problems []problem.Problem, before map[string]time.Time) map[string]time.Time {
	logged := map[string]time.Time{}
	for _, p := range problems {
		key := p.Summary
		if !p.Kind.ConcernsValidity() {
			key, _, _ = strings.Cut(key, ": ") // The error that follows can differ with every attempt.
		}
		at, message := before[key], logMessages[p.Kind]
		if message != "" && time.Since(at) >= reminderInterval {
			level := slog.LevelError
			if at = time.Now(); !p.Fails() {
				level = slog.LevelWarn
			}
			logger.Log(ctx, level, message, "problem", p.Summary, "impact", p.Impact, "remedy", p.Remedy, "runbook", p.Kind.Runbook())
		}
		logged[key] = at
	}
	return logged
}
