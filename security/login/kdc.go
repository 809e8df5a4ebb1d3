package login

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/internal/resolver"
	"kvorum/security/kerberos"
)

// ErrNoKDC means that no KDC has responded. It is always wrapped in an error that completes the message.
var ErrNoKDC = errors.New("no KDC")

// kdcs sends requests to the KDCs of any realm.
type kdcs struct {
	realms   kerberos.Config
	timeout  time.Duration // per KDC, before the next one is tried
	lastGood sync.Map      // realm to the address of the KDC that responded last
}

// request tries the KDCs of the realm until one responds. It starts with the one that responded last, because every unreachable KDC costs a timeout.
func (k *kdcs) request(ctx context.Context, q *kerberos.KDCRequest) (*kerberos.Ticket, error) {
	addresses, err := k.addresses(ctx, q.Realm)
	if err != nil {
		return nil, err
	}
	var failed []error
	for _, address := range addresses {
		response, err := k.roundTrip(ctx, address, q.Text)
		if err == nil {
			k.lastGood.Store(q.Realm, address)
			return q.ParseReply(response)
		}
		failed = append(failed, err)
	}
	return nil, fmt.Errorf("%w for realm %s is reachable: %w", ErrNoKDC, q.Realm, errors.Join(failed...))
}

// addresses returns the KDC addresses of a realm in the order in which to try them.
func (k *kdcs) addresses(ctx context.Context, realm string) ([]string, error) {
	addresses := k.realms.KDCs(realm)
	last, responded := k.lastGood.Load(realm)
	if len(addresses) == 0 && !k.realms.NoDNS {
		if responded {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, k.timeout)
			defer cancel()
		}
		_, found, _ := net.DefaultResolver.LookupSRV(ctx, "kerberos", "tcp", realm) // a failed lookup is reported below as no KDC
		for _, at := range found {
			addresses = append(addresses, net.JoinHostPort(strings.TrimSuffix(at.Target, "."), fmt.Sprint(at.Port)))
		}
	}
	if len(addresses) == 0 && responded {
		return []string{last.(string)}, nil
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w found for realm %s in the [realms] section of krb5.conf or in DNS", ErrNoKDC, realm)
	}
	i := max(0, slices.IndexFunc(addresses, func(address string) bool { return address == last }))
	return slices.Concat(addresses[i:], addresses[:i]), nil
}

const (
	// kdcTimeout allows a third KDC to be tried within a listener's 10 s authentication timeout.
	kdcTimeout = 3 * time.Second
	// maxTicket is the maximum size of a KDC reply in bytes. A reply for a user with 1,000 groups is about 64 KiB.
	maxTicket = 1 << 20
)

// roundTrip sends one request over TCP, which every KDC supports and tickets with many groups require.
func (k *kdcs) roundTrip(ctx context.Context, address string, request []byte) ([]byte, error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
	}
	ctx, cancel := context.WithTimeout(ctx, k.timeout)
	defer cancel()
	conn, _, err := resolver.System.Dial(ctx, net.Dialer{}, address) // only a KDC of the realm can issue a valid ticket
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })() // interrupts pending I/O
	head := binary.BigEndian.AppendUint32(nil, uint32(len(request)))
	if _, err := conn.Write(append(head, request...)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(conn, head); err != nil {
		return nil, fmt.Errorf("read from KDC %s: %w", address, err)
	}
	length := binary.BigEndian.Uint32(head)
	if length > maxTicket {
		return nil, fmt.Errorf("%s announced a reply of %d bytes and is probably not a KDC", address, length)
	}
	response := make([]byte, length)
	_, err = io.ReadFull(conn, response)
	return response, err
}
