package undelete

import (
	"context"
	"errors"

	"kvorum/admin/internal/conn"
	"kvorum/protocol"
)

// RestorableTieredTopic returns the name of a deleted tiered topic that the brokers retain, or "" if there is none. It fails if a broker
// that may retain one does not respond.
//
// Unstable: RestorableTieredTopic is exported only for kvorum's own packages.
func RestorableTieredTopic(ctx context.Context, a conn.Access) (string, error) {
	k, err := queryRetained(ctx, a, protocol.DeletedTopicsQuery{Do: protocol.ListDeleted}, "")
	if errors.Is(err, noBrokerRetainsError{}) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	for _, t := range k.topics {
		if t.tiered() {
			return t.Name, nil
		}
	}
	return "", k.incomplete()
}
