package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// Core adapts a State to the logcore.State interface that broker/coordinator/statelog runs. It also schedules the expiration of offsets and groups, and keeps
// cumulative counters. Its Env.World is a *Config.
type Core struct {
	*State
	Done Counters
	// lostTailsVersion is the Config.LostTailsVersion for which the timer was last set. A rollback restores it, so the next step sets the timer again.
	lostTailsVersion uint64
}

// NewCore returns the Core of an empty partition.
func NewCore() logcore.State { return &Core{State: NewState()} }

// ClientRequest is the event that carries a client's request for one group to a Core.
type ClientRequest struct {
	Client Client
	Body   kmsg.Request
	Random [16]byte // fresh for each request; used to generate a member ID
	// Guard is the verification guard that allows a TxnOffsetCommitRequest to start its transaction in the partition's log. It is 0 if the log does not
	// require one.
	Guard kafka.Guard
	// HighWatermarks accompanies an offset commit.
	HighWatermarks HighWatermarks
}

// maxExpiredPerStep limits the tombstones that one expiration step writes, so that client requests can run between steps.
const maxExpiredPerStep = 500

// Clone implements logcore.State.
func (c *Core) Clone() logcore.State { return &Core{c.State.Clone(), c.Done, c.lostTailsVersion} }

// Step implements logcore.State. It accepts ClientRequest, GroupEvent, TopicsDeleted, TopicsRestored, LowerOffsets, LostTailsChanged and the events of
// package core.
func (c *Core) Step(coreEnv logcore.Env, token logcore.Token, e logcore.Event) logcore.Effects {
	env := Env{
		NowMs: coreEnv.NowMs, WallMs: coreEnv.WallMs, UnconfirmedMs: coreEnv.UnconfirmedMs, StaleMetadata: coreEnv.StaleMetadata,
		Config: coreEnv.World.(*Config), MaxBatch: coreEnv.MaxBatch,
	}
	out := c.step(env, token, e)
	// A change during the last turn of a load is not in env, and its event is rejected. The timer fires in a later turn, and so sees the change.
	if _, loaded := e.(logcore.Loaded); loaded || c.lostTailsVersion != env.Config.LostTailsVersion {
		c.lostTailsVersion = env.Config.LostTailsVersion
		out.Timers = append(out.Timers, env.lostTailsAfter(0))
	}
	return out
}

func (c *Core) step(env Env, token logcore.Token, e logcore.Event) logcore.Effects {
	switch e := e.(type) {
	case ClientRequest:
		env.Random = e.Random
		return c.done(c.stepRequest(env, Request{Token: token, Client: e.Client, Body: e.Body, Guard: e.Guard, HighWatermarks: e.HighWatermarks}))
	case logcore.Loaded:
		out := c.State.Step(env, e)
		out.Timers = append(out.Timers, env.expireFrom("", env.Config.RetentionCheckMs))
		return c.done(out)
	case logcore.Fired:
		if e.Timer.Kind == expiryTimer {
			return c.expire(env, e.Timer.Of)
		}
	case LostTailsChanged:
		return logcore.Effects{Replies: []logcore.Reply{{Token: token}}}
	case TopicsDeleted, TopicsRestored, GroupEvent, LowerOffsets:
		out := c.State.Step(env, e)
		out.Replies = append(out.Replies, logcore.Reply{Token: token})
		return c.done(out)
	}
	return c.done(c.State.Step(env, e))
}

// expire runs one expiration step. It schedules the next step immediately if work remains, and otherwise schedules a full pass after the check
// interval.
func (c *Core) expire(env Env, from string) logcore.Effects {
	out := c.State.Step(env, Expire{From: from, Limit: maxExpiredPerStep})
	after := env.Config.RetentionCheckMs
	if out.Next != "" {
		after = 1
	}
	out.Timers = append(out.Timers, env.expireFrom(out.Next, after))
	return c.done(out)
}

func (e *Env) expireFrom(group string, afterMs int64) logcore.TimerChange {
	return logcore.TimerChange{
		Timer: logcore.Timer{Kind: expiryTimer, Of: group}, AtMs: e.NowMs + max(afterMs, 1), RetryMs: e.Config.RetentionCheckMs,
	}
}

func (c *Core) done(out Effects) logcore.Effects {
	c.Done.Commits += out.Commits
	c.Done.Deletions += out.Deletions
	c.Done.Expirations += out.Expirations
	c.Done.Rebalances += out.Rebalances
	c.Done.ConsumerRebalances += out.ConsumerRebalances
	c.Done.StreamsRebalances += out.StreamsRebalances
	c.Done.ShareRebalances += out.ShareRebalances
	return out.Effects
}

// Minus returns the increase of each counter since before.
func (d Counters) Minus(before Counters) Counters {
	return Counters{
		d.Commits - before.Commits, d.Deletions - before.Deletions, d.Expirations - before.Expirations, d.Rebalances - before.Rebalances,
		d.ConsumerRebalances - before.ConsumerRebalances, d.StreamsRebalances - before.StreamsRebalances,
		d.ShareRebalances - before.ShareRebalances,
	}
}
