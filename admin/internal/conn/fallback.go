package conn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// Fallback returns direct access to the controllers at addresses if requests with key cannot be routed through the
// brokers of a, and a itself otherwise. The operator did not name these controllers, so they may belong to another
// cluster: they are used only if they have the brokers' cluster ID or, when no broker reports it, if all brokers are on
// this machine and the request changes nothing. ClusterID is set if they are used, and declined explains why they must
// not be. The Access is always usable.
func (a Access) Fallback(ctx context.Context, key protocol.Key, addresses []string) (_ Access, clusterID string, declined error) {
	probe := a
	probe.Timeout = min(a.Timeout, ResponseTimeout)
	if _, err := probe.Route(ctx, key); err == nil {
		return a, "", nil
	}
	want, failed := probe.ClusterID(ctx, false)
	if failed != nil && (key == protocol.KeyAlterMigration || slices.ContainsFunc(a.addresses(), remote)) {
		if err := credentialsFailure(a.Brokers, failed); err != nil {
			return a, "", err
		}
		return a, "", advice.Errorf(advice.ConfigureControllers, "the brokers are unavailable, so the controllers cannot be reached through them")
	}
	direct := Access{Brokers: addresses, Timeout: a.Timeout, Security: a.ControllerSecurity}
	got, failed := direct.ClusterID(ctx, true)
	switch {
	case failed != nil:
		return a, "", nil
	case want != "" && got != want:
		return a, "", otherCluster(addresses, got, want)
	}
	return direct, got, nil
}

// checkSameCluster returns an error if the brokers of a and the controllers report different cluster IDs.
func (a Access) checkSameCluster(ctx context.Context, controllers Access) error {
	want, _ := a.ClusterID(ctx, false)
	got, _ := controllers.ClusterID(ctx, true) // The caller's own request reports a failure better.
	if want != "" && got != "" && got != want {
		return otherCluster(controllers.Brokers, got, want)
	}
	return nil
}

func otherCluster(controllers []string, theirs, brokers string) error {
	return fmt.Errorf("not using the controller at %s: it belongs to cluster %s, and the brokers to cluster %s", strings.Join(controllers, ","), theirs, brokers)
}

// remote reports whether HOST:PORT is not a loopback address. It does not resolve host names.
func remote(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host != "localhost" && !net.ParseIP(host).IsLoopback()
}

// RejectsClient reports whether the controllers at a.Brokers accept connections but do not serve a client with
// a.Security, as a listener that requires TLS or SASL does with a plaintext client.
func (a Access) RejectsClient(ctx context.Context) bool {
	return slices.ContainsFunc(a.probeControllers(ctx), func(err error) bool {
		var network *net.OpError
		unreachable := timedOut(err) || errors.As(err, &network) && network.Op == "dial"
		return !unreachable
	})
}

// probeControllers returns nil if a controller at a.Brokers responds, even with an error code, and otherwise the error of
// each address. ApiVersions is no such test, because a SASL listener answers it before authentication.
func (a Access) probeControllers(ctx context.Context) []error {
	_, failed := a.ClusterID(ctx, true)
	if errors.As(errors.Join(failed...), new(*errcode.Error)) {
		return nil
	}
	return failed
}

// ClusterID returns the cluster ID from the first of a.Brokers that responds, or else the error of each address.
func (a Access) ClusterID(ctx context.Context, controllers bool) (string, []error) {
	return bootstrap(ctx, a, func(ctx context.Context, a Access, address string) (string, error) {
		req := kmsg.NewPtrDescribeClusterRequest()
		if controllers {
			req.EndpointType = 2
		}
		resp, err := Send[*kmsg.DescribeClusterResponse](ctx, address, min(a.Timeout, ResponseTimeout), req, a.ConnectOptions()...)
		if err != nil {
			return "", err
		}
		return resp.ClusterID, errcode.Code(resp.ErrorCode).Err()
	}, func(string) {})
}
