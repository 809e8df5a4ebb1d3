package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/quorum"
	"kvorum/admin/reassign"
	"kvorum/broker"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/kubernetes/safestop"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
	"kvorum/internal/bounded/jsondoc"
)

const (
	// requestTimeout limits each request of a hook or probe to a node.
	requestTimeout = 10 * time.Second
	maxHealthBytes = 1 << 20
)

// localNode is the node in the pod that runs a hook or a probe.
type localNode struct {
	brokers connect.BrokerFlags
	cfg     *config.Node
}

func (n *localNode) addFlags(cmd *cobra.Command) {
	n.brokers.Timeout = requestTimeout
	connect.AddAsNode(cmd.Flags())
	cli.Must(cmd.MarkFlagRequired(connect.AsNodeFlag))
}

func (n *localNode) load(cmd *cobra.Command) (err error) {
	if n.cfg, err = connect.LocalNode(cmd); err == nil && (n.cfg.MetricsListener == nil || n.cfg.MetricsTLS != nil) {
		err = exit.UsageError(fmt.Sprintf("node %d has no kvorum.metrics.listener without TLS: run this command in a pod of the Helm chart", n.cfg.ID))
	}
	return err
}

func (n *localNode) id() int32 { return int32(n.cfg.ID) }

func (n *localNode) health(ctx context.Context) (*nodeHealth, error) {
	host := n.cfg.MetricsListener.Host
	if host == "" {
		host = "localhost"
	}
	return getHealth(ctx, host, n.cfg.MetricsListener.Port)
}

// nodeHealth holds the fields that the commands use from a node's /health.
type nodeHealth struct {
	Roles       []string
	Available   bool
	Unavailable []string `json:"unavailable_reasons"`
	KeepRunning string   `json:"keep_running"`
	Broker      *broker.Health
	Controller  *struct{ Ready bool }
}

func (h *nodeHealth) brokerServes() bool { return h.Broker != nil && len(h.Broker.NotReady) == 0 }

// getHealth returns the health that a node reports on its metrics listener.
func getHealth(ctx context.Context, host string, port uint16) (*nodeHealth, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(host, strconv.Itoa(int(port)))+"/health", nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	h := &nodeHealth{}
	if err := jsondoc.Request(maxHealthBytes).Read(resp.Body, h); err != nil {
		return nil, fmt.Errorf("read %s: %w", req.URL, err)
	}
	return h, nil
}

// assess returns the risk of stopping the node while the nodes in stopping stop too. A controller counts only if it has caught up after since.
func (n *localNode) assess(cmd *cobra.Command, stopping []int32, since time.Time) safestop.Verdict {
	unknown := func(err error) safestop.Verdict {
		return safestop.Verdict{Risk: safestop.Degraded, Reason: "cannot check the cluster: " + err.Error()}
	}
	h, err := n.health(cmd.Context())
	switch {
	case err != nil:
		return unknown(err)
	case h.KeepRunning != "":
		return safestop.Verdict{Risk: safestop.Unsafe, Reason: h.KeepRunning}
	case len(h.Roles) == 0: // The node is still starting, so nothing depends on it.
		return safestop.Verdict{}
	}
	serving := h.brokerServes()
	c := safestop.Cluster{Node: n.id(), Stopping: stopping, Quorum: n.quorum(cmd, serving, since)}
	if !serving {
		return c.Assess()
	}
	if silent := h.Broker.SecondsSinceController; len(c.Quorum.Voters) > 0 && (silent < 0 || silent > broker.StaleAfter.Seconds()) {
		return c.Assess().And(unknown(errors.New("the broker has lost contact with the active controller")))
	}
	err = n.brokers.WithCluster(cmd, func(ctx context.Context, cluster *admin.Cluster) error {
		partitions, err := reassign.InSyncPartitions(ctx, cluster, n.id())
		for _, p := range partitions {
			c.Partitions = append(c.Partitions, safestop.Partition(p))
		}
		return err
	})
	if err != nil {
		return c.Assess().And(unknown(err))
	}
	return c.Assess()
}

// quorum describes the controllers. If the node cannot reach them, its broker may still learn their state from the other brokers.
func (n *localNode) quorum(cmd *cobra.Command, throughBrokers bool, since time.Time) (q safestop.Quorum) {
	for _, v := range n.cfg.Voters {
		q.Configured = append(q.Configured, int32(v.ID))
	}
	status, err := n.describeControllers(cmd)
	if err != nil && throughBrokers {
		var access admin.Access
		if access, err = n.brokers.Access(cmd); err == nil {
			access.ThroughBrokers, access.Timeout = true, connect.ControllerTimeout
			status, err = quorum.Describe(cmd.Context(), access)
		}
	}
	if err != nil {
		return q
	}
	for _, v := range status.Voters {
		if q.Voters = append(q.Voters, int32(v.ID)); v.ID == status.Leader || v.CaughtUpMs >= since.UnixMilli() {
			q.CaughtUp = append(q.CaughtUp, int32(v.ID))
		}
	}
	return q
}

// describeControllers requests the state of the quorum from the active controller.
func (n *localNode) describeControllers(cmd *cobra.Command) (*quorum.Status, error) {
	security, err := connect.NodeSecurity(env.Of(cmd), n.cfg)
	if err != nil {
		return nil, err
	}
	return quorum.Describe(cmd.Context(), admin.Access{Brokers: connect.ConfiguredControllers(n.cfg), Security: security, Timeout: connect.ControllerTimeout})
}
