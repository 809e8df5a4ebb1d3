package undelete

import (
	"context"
	"errors"

	"kvorum/admin/internal/conn"
)

// RestorableTieredTopic returns the name of a deleted tiered topic that the running brokers retain, or "" if there is none.
func RestorableTieredTopic(ctx context.Context, a conn.Access) (string, error) {
	deleted, err := DeletedTopics(ctx, a)
	if err != nil && !errors.Is(err, noBrokerRetainsError{}) {
		return "", err
	}
	for _, t := range deleted {
		if t.tiered() {
			return t.Name, nil
		}
	}
	return "", nil
}
