package migrate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/clock"
	"kvorum/migration/progress"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Progress returns the status of a migration from ZooKeeper. The status comes from the active controller or, if no reachable controller is active, from
// the first reachable one. address identifies that controller. access.Brokers are controller addresses unless access.ThroughBrokers is set.
func Progress(ctx context.Context, access connection.Access) (p *progress.Progress, address string, err error) {
	a := access.Internal()
	if a, err = a.Route(ctx, protocol.KeyDescribeMigration); err != nil {
		return nil, "", err
	}
	if a.ThroughBrokers {
		a.Brokers = a.Brokers[:1] // every broker forwards to the same controller
	}
	var problems []error
	for _, at := range a.Brokers {
		found, err := migrationAt(ctx, a, at)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		if p == nil || found.Active {
			p, address = found, at
		}
		if found.Active {
			break
		}
	}
	if p == nil {
		return nil, "", migrationUnknown(problems)
	}
	return p, address, nil
}

// migrationUnknown explains why no controller has returned a status. Controllers have no error code for a migration
// that is not configured, so the config's name in their message identifies that case.
func migrationUnknown(problems []error) error {
	for _, err := range problems {
		if !strings.Contains(err.Error(), "zookeeper.metadata.migration.enable is not set") {
			return fmt.Errorf("no controller reported the migration status: %w", errors.Join(problems...))
		}
	}
	return fmt.Errorf("no migration is configured: %w", errors.Join(problems...))
}

// migrationAt requests the migration status from one controller.
func migrationAt(ctx context.Context, a conn.Access, address string) (*progress.Progress, error) {
	resp, err := sendToController(ctx, a, address, &protocol.DescribeMigrationRequest{})
	if err != nil {
		return nil, err
	}
	body := resp.(*protocol.DescribeMigrationResponse)
	if err := failureOf(body.ErrorCode, body.ErrorMessage); err != nil {
		if a.ThroughBrokers {
			return nil, fmt.Errorf("active controller: %w", err)
		}
		return nil, fmt.Errorf("controller %s: %w", address, err)
	}
	found := new(progress.Progress)
	if err := jsondoc.Decode(body.Progress, found); err != nil {
		return nil, fmt.Errorf("controller %s: decode the migration status: %w", address, err)
	}
	return found, nil
}

// Alter requests a migration action from the active controller, and waits for it to complete. If another controller becomes active, Alter retries with
// that controller until the timeout. Completed steps are not repeated. access.Brokers are controller addresses unless access.ThroughBrokers is set.
func Alter(ctx context.Context, access connection.Access, action protocol.MigrationAction) error {
	a := access.Internal()
	a, err := a.Route(ctx, protocol.KeyAlterMigration)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout+responseSlack)
	defer cancel()
	for deadline := time.Now().Add(a.Timeout); ; {
		left := time.Until(deadline)
		a.Timeout = max(left, time.Second)
		retry, err := alterMigration(ctx, a, action)
		if !retry || left <= 0 || !clock.Sleep(ctx, alterPause) {
			return err
		}
	}
}

// alterPause is the backoff between attempts. An election takes longer than this.
const alterPause = 200 * time.Millisecond

// alterMigration makes one attempt. retry reports whether another controller may succeed.
func alterMigration(ctx context.Context, a conn.Access, action protocol.MigrationAction) (retry bool, err error) {
	p, address, err := Progress(ctx, a)
	if err != nil {
		return false, err
	}
	if !p.Active {
		return true, errors.New("none of the reachable controllers is active: specify all controllers")
	}
	req := &protocol.AlterMigrationRequest{Action: action, TimeoutMillis: int32(min(a.Timeout.Milliseconds(), math.MaxInt32))}
	a.Timeout += responseSlack
	resp, err := sendToController(ctx, a, address, req)
	if err != nil {
		return true, fmt.Errorf("controller %d: %w", p.Node, err)
	}
	body := resp.(*protocol.AlterMigrationResponse)
	// A broker stops waiting for a forwarded request after a minute, which may be less than the client's timeout.
	code := errcode.Code(body.ErrorCode)
	return code == errcode.NotController || a.ThroughBrokers && code == errcode.RequestTimedOut, failureOf(body.ErrorCode, body.ErrorMessage)
}

// responseSlack is the extra time that the client waits beyond the timeout in the request.
const responseSlack = 2 * time.Second

func failureOf(code int16, message *string) error {
	err := errcode.Code(code).Err()
	if errcode.Code(code) == errcode.ClusterAuthorizationFailed {
		return fmt.Errorf("%w Set super.users and allow.everyone.if.no.acl.found on the controllers as in the brokers' server.properties", err)
	}
	if err != nil && message != nil {
		return errors.New(*message)
	}
	return err
}

// sendToController sends a kvorum-specific request, which client libraries do not support, to the controller at address.
func sendToController(ctx context.Context, a conn.Access, address string, req kmsg.Request) (kmsg.Response, error) {
	return a.QueryNode(ctx, "controller", address, req)
}
