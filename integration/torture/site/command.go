//go:build linux

package site

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"kvorum/internal/testkit/testminio"
)

// commandTimeout is the time after which the operator kills a command.
const commandTimeout = 90 * time.Second

// Result is the result of a kvorum command.
type Result struct {
	Line           string
	Status         int // -1 if the command was killed
	Stdout, Stderr string
	Took           time.Duration
}

// Err returns nil if the command has succeeded.
func (r Result) Err() error {
	if r.Status == 0 {
		return nil
	}
	return fmt.Errorf("`kvorum %s` exited with status %d: %.600s\n%.900s", r.Line, r.Status, strings.TrimSpace(r.Stderr), r.Stdout)
}

// Decode parses the output of a command with `-o json`, whatever its exit status.
func (r Result) Decode(into any) error {
	if err := json.Unmarshal([]byte(r.Stdout), into); err != nil {
		return errors.Join(r.Err(), err)
	}
	return nil
}

// Unsupported reports whether the binary lacks the command or one of its flags.
func (r Result) Unsupported() bool {
	return strings.Contains(r.Stderr, "unknown command") || strings.Contains(r.Stderr, "unknown flag")
}

// Predates reports whether a command has failed because the binary is a release that lacks it. The working tree must have every command.
func (s *Site) Predates(r Result) bool { return r.Unsupported() && !HasHooks(s.Binary) }

// MayRecur reports whether a request of the command may still wait in a node and take effect later. That needs a failure or a timeout.
func (r Result) MayRecur() bool { return r.Status != 0 || r.Took > 2*time.Second }

// Run runs a kvorum command on the workstation, with the cluster's profile, and notes it in the timeline. Spaces separate the arguments.
func (c *Cluster) Run(ctx context.Context, format string, args ...any) Result {
	return c.note(c.Name, c.Query(ctx, format, args...))
}

// Query is Run for a command that changes nothing, and is too frequent for the timeline.
func (c *Cluster) Query(ctx context.Context, format string, args ...any) Result {
	return c.execute(ctx, nil, c.Dir, fmt.Sprintf(format, args...))
}

// Persist repeats a command until it succeeds or the context ends.
func (c *Cluster) Persist(ctx context.Context, format string, args ...any) error {
	return Retry(ctx, func() error { return c.Run(ctx, format, args...).Err() })
}

// Run runs a kvorum command on the node's machine, in its directory.
func (n *Node) Run(ctx context.Context, format string, args ...any) Result {
	return n.Cluster.note(n.String(), n.Cluster.execute(ctx, n.enter(), n.Dir, fmt.Sprintf(format, args...)))
}

func (c *Cluster) execute(ctx context.Context, prefix []string, dir, line string) Result {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	args := append(append(prefix, c.Site.Binary), strings.Fields(line)...)
	cmd, began := exec.CommandContext(ctx, args[0], args[1:]...), time.Now()
	var stdout, stderr strings.Builder
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(os.Environ(), c.environment()...), &stdout, &stderr
	if err := cmd.Run(); err != nil && stderr.Len() == 0 {
		stderr.WriteString(err.Error())
	}
	if trace := stackTrace.FindString(stderr.String()); trace != "" {
		c.Site.Timeline.Fail(Crashed, "kvorum %s: %s", line, trace)
	}
	return Result{line, cmd.ProcessState.ExitCode(), stdout.String(), stderr.String(), time.Since(began)}
}

func (c *Cluster) note(source string, r Result) Result {
	outcome := ""
	if r.Status != 0 {
		outcome = fmt.Sprintf(": status %d: %.300s", r.Status, strings.Join(strings.Fields(r.Stderr+" "+r.Stdout), " "))
	}
	c.Site.Timeline.Note(source, "$ kvorum %s (%.1fs)%s", r.Line, r.Took.Seconds(), outcome)
	return r
}

// environment gives each cluster its own profiles, and the bucket's credentials as the only source of cloud credentials.
func (c *Cluster) environment() []string {
	return []string{
		"HOME=" + c.Dir, "KVORUM_PROFILE=", "XDG_CONFIG_HOME=" + c.Dir, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + testminio.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + testminio.SecretAccessKey,
	}
}
