package admin

import (
	"context"
	"encoding/json"
	stderrors "errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/migration/progress"
	"kvorum/protocol"
	"kvorum/protocol/errors"
	"kvorum/protocol/link"
)

// maxMigrationAnswer bounds an answer: some 200 bytes for each broker.
const maxMigrationAnswer = 16 << 20

// MigrationProgress asks the controllers at bootstrap (HOST:PORT, separated by commas)
// where a migration from ZooKeeper stands. It returns what the active one says, or, if
// none that can be reached is active, what the first says; address is whose it is.
func MigrationProgress(ctx context.Context, bootstrap string, timeout time.Duration) (p *progress.Progress, address string, err error) {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.MigrationProgress(ctx)
}

// MigrationProgress is the function of that name, for controllers that want TLS or a login,
// too: Brokers are those.
func (a Access) MigrationProgress(ctx context.Context) (p *progress.Progress, address string, err error) {
	if a, err = a.route(ctx, protocol.KeyDescribeMigration); err != nil {
		return nil, "", err
	}
	if a.ThroughBrokers {
		a.Brokers = a.Brokers[:1] // every broker forwards to the same controller
	}
	var problems []error
	for _, at := range a.Brokers {
		found, err := a.migrationAt(ctx, at)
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
			return fmt.Errorf("no controller reported the migration status: %w", stderrors.Join(problems...))
		}
	}
	return fmt.Errorf("no migration is configured: %w", stderrors.Join(problems...))
}

// migrationAt asks one controller.
func (a Access) migrationAt(ctx context.Context, address string) (*progress.Progress, error) {
	resp, err := a.askOwn(ctx, address, &protocol.DescribeMigrationRequest{})
	if err != nil {
		return nil, err
	}
	told := resp.(*protocol.DescribeMigrationResponse)
	if err := failureOf(told.ErrorCode, told.ErrorMessage); err != nil {
		if a.ThroughBrokers {
			return nil, fmt.Errorf("the active controller: %w", err)
		}
		return nil, fmt.Errorf("controller %s: %w", address, err)
	}
	found := new(progress.Progress)
	if err := json.Unmarshal(told.Progress, found); err != nil {
		return nil, fmt.Errorf("controller %s: read its progress: %w", address, err)
	}
	return found, nil
}

// AlterMigration asks the active one of the controllers at bootstrap to do something
// with the migration, and waits until it is done. When another one becomes active
// meanwhile, that one is asked, until the timeout: what was done already is done.
func AlterMigration(ctx context.Context, bootstrap string, action protocol.MigrationAction, timeout time.Duration) error {
	return Access{Brokers: strings.Split(bootstrap, ","), Timeout: timeout}.AlterMigration(ctx, action)
}

// AlterMigration is the function of that name, for controllers that want TLS or a login, too:
// Brokers are those.
func (a Access) AlterMigration(ctx context.Context, action protocol.MigrationAction) error {
	a, err := a.route(ctx, protocol.KeyAlterMigration)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout+answerSlack)
	defer cancel()
	for deadline := time.Now().Add(a.Timeout); ; {
		left := time.Until(deadline)
		a.Timeout = max(left, time.Second)
		again, err := a.alterMigration(ctx, action)
		if !again || left <= 0 || !clock.Rest(ctx, alterPause) {
			return err
		}
	}
}

// alterPause is between two controllers that are asked; an election takes longer.
const alterPause = 200 * time.Millisecond

// alterMigration asks once; again says that another controller may do it.
func (a Access) alterMigration(ctx context.Context, action protocol.MigrationAction) (again bool, err error) {
	p, address, err := a.MigrationProgress(ctx)
	if err != nil {
		return false, err
	}
	if !p.Active {
		return true, stderrors.New("none of the controllers that can be reached is the active one: name all of them")
	}
	req := &protocol.AlterMigrationRequest{Action: action, TimeoutMillis: int32(a.Timeout.Milliseconds())}
	a.Timeout += answerSlack
	resp, err := a.askOwn(ctx, address, req)
	if err != nil {
		return true, fmt.Errorf("controller %d: %w", p.Node, err)
	}
	told := resp.(*protocol.AlterMigrationResponse)
	// A broker stops waiting for a forwarded request after a minute, which may be less than the client's timeout.
	code := errors.Code(told.ErrorCode)
	return code == errors.NotController || a.ThroughBrokers && code == errors.RequestTimedOut, failureOf(told.ErrorCode, told.ErrorMessage)
}

// answerSlack is what an answer may take beyond what it was given.
const answerSlack = 2 * time.Second

func failureOf(code int16, message *string) error {
	err := errors.Code(code).Err()
	if errors.Code(code) == errors.ClusterAuthorizationFailed {
		return fmt.Errorf("%w The controllers need the super.users and allow.everyone.if.no.acl.found of the brokers' server.properties", err)
	}
	if err != nil && message != nil {
		return stderrors.New(*message)
	}
	return err
}

// askOwn sends one of kvorum's own requests, which no client library knows, to the
// controller at HOST:PORT.
func (a Access) askOwn(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	return a.askNode(ctx, "controller", address, req)
}

// askNode is askOwn for a peer that is a "controller" or a "broker".
func (a Access) askNode(ctx context.Context, peer, address string, req kmsg.Request) (kmsg.Response, error) {
	at, err := config.ParseEndpoint(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	conn, err := link.Open(ctx, kafka.Endpoint{Host: at.Host, Port: at.Port}, link.Options{
		Dial: link.Through(a.Security), ClientID: clientID, Peer: peer, MaxAnswer: maxMigrationAnswer,
	})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	resp, err := conn.Do(ctx, req)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%s %s: no answer within %v", peer, at, a.Timeout)
	}
	return resp, err
}
