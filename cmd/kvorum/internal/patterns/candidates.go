package patterns

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/security"
	"kvorum/admin/topics"
)

// listTimeout keeps an unavailable broker from delaying a command that needs a list only for its report.
const listTimeout = 5 * time.Second

// Candidates are the names that a pattern can select.
type Candidates struct {
	// Noun is what a name stands for, in the singular.
	Noun string
	List func() ([]string, error)
}

// Of returns the names of items that the command already has.
func Of[T any](noun string, items []T, name func(T) string) Candidates {
	return Candidates{noun, func() ([]string, error) { return namesOf(items, name), nil }}
}

// Fetch returns candidates that are requested at most once, and only if a pattern needs them.
func Fetch[T any](ctx context.Context, noun string, list func(context.Context) ([]T, error), name func(T) string) Candidates {
	return Candidates{noun, sync.OnceValues(func() ([]string, error) {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		items, err := list(ctx)
		return namesOf(items, name), err
	})}
}

func namesOf[T any](items []T, name func(T) string) []string {
	names := make([]string, len(items))
	for i, item := range items {
		names[i] = name(item)
	}
	return names
}

// With adds the names of resources that the command is about to create.
func (c Candidates) With(more []string) Candidates {
	return Candidates{c.Noun, func() ([]string, error) {
		names, err := c.List()
		return slices.Concat(names, more), err
	}}
}

func topicName(t topics.Topic) string { return t.Name }

// OfTopics returns the names of topics, without the internal topics unless internal is set.
func OfTopics(all []topics.Topic, internal bool) Candidates {
	return Of("topic", slices.DeleteFunc(slices.Clone(all), func(t topics.Topic) bool { return t.Internal && !internal }), topicName)
}

// Topics returns the topics that the principal may describe.
func Topics(ctx context.Context, c *admin.Cluster, internal bool) Candidates {
	return Fetch(ctx, "topic", func(ctx context.Context) ([]topics.Topic, error) {
		return topics.List(ctx, c, internal)
	}, topicName)
}

// Principals returns the principals that have SCRAM credentials, ACLs or quotas. A cluster has no list of the others.
func Principals(ctx context.Context, c *admin.Cluster) Candidates {
	return Fetch(ctx, "known principal", func(ctx context.Context) ([]string, error) {
		users, err := security.Users(ctx, c)
		if err != nil {
			return nil, err
		}
		acls, err := security.ACLs(ctx, c, security.ACL{})
		if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
			return nil, err
		}
		quotas, err := security.Quotas(ctx, c, security.QuotaEntity{})
		all := slices.Concat(
			namesOf(users, func(u security.User) string { return "User:" + u.Name }),
			namesOf(acls, func(a security.ACL) string { return a.Principal }),
			namesOf(quotas, func(q security.Quota) string { return "User:" + q.User }))
		return slices.DeleteFunc(all, func(p string) bool { return p == "User:" || p == "User:*" || p == "User:<default>" }), err
	}, func(principal string) string { return principal })
}
