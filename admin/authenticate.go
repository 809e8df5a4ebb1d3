package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Authenticate checks that a broker accepts the credentials in a.Security, and disconnects. The broker's audit log records the attempt with clientID.
func (a Access) Authenticate(ctx context.Context, clientID string) error {
	client, _, err := a.Open(ctx, kgo.ClientID(clientID))
	if err == nil {
		client.Close()
	}
	return err
}
