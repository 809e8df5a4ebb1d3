//go:build linux

package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
)

var membershipChanges = []kind{
	{plan.Kind{Name: "add-broker", Weight: 1, Longest: 1}, ifIdle(step.addBroker)},
	{plan.Kind{Name: "remove-broker", Weight: 2, Longest: 1}, ifIdle(step.removeBroker)},
	// These change the voters, after which the guarantee does not cover a controller that is restored from a copy.
	{plan.Kind{Name: "change-quorum", Class: plan.Exclusive, Weight: 5, Longest: 1}, inTurn(step.changeQuorum)},
	{plan.Kind{Name: "replace-disk", Class: plan.Exclusive, Weight: 5, Longest: 40}, inTurn(step.replaceDisk)},
}

// The limits of the number of brokers, and of the number of controllers.
const fewestNodes, mostNodes = 3, 5

func (s step) addBroker(ctx context.Context) error {
	if len(s.Main.Brokers()) == mostNodes {
		return errSkipped
	}
	n, err := s.addNode(ctx, site.Broker)
	if err != nil {
		return err
	}
	return s.fillBroker(ctx, n)
}

// addNode adapts another node's configs, as the manual does.
func (s step) addNode(ctx context.Context, roles site.Roles) (*site.Node, error) {
	c, template, flags := s.Main, s.Main.Brokers()[0], ""
	used, err := filepath.Glob(filepath.Join(c.Dir, "node-*"))
	s.Must(err)
	n := c.NewNode(ctx, int32(len(used)+1), roles)
	if roles != site.Broker {
		template, flags = c.Controllers()[0], "--no-initial-controllers"
	}
	configs := s.ReadProperties(filepath.Join(template.Dir, "server.properties"))
	configs["node.id"] = fmt.Sprint(n.ID)
	configs["kvorum.raft.voters"] = joinNodes(append(c.Controllers(), n), func(n *site.Node) string { return fmt.Sprintf("%d@%s:9094", n.ID, n.Host) })
	for name, value := range configs {
		if strings.Contains(name, "listener") {
			value = strings.ReplaceAll(value, template.Host, n.Host)
		}
		if roles == site.Broker {
			if value, _, _ = strings.Cut(value, ",CONTROLLER://"); strings.HasPrefix(name, "kvorum.raft.") {
				value = ""
			}
		}
		configs[name] = value
	}
	s.ReplaceFile(filepath.Join(n.Dir, "server.properties"), nil)
	n.Configure(configs)
	n.Install()
	if err := n.Run(ctx, "storage format --cluster-id=%s -c server.properties %s", c.ID, flags).Err(); err != nil {
		return nil, err
	}
	n.Enable()
	return n, nil
}

func joinNodes(nodes []*site.Node, text func(*site.Node) string) string {
	var all []string
	for _, n := range nodes {
		all = append(all, text(n))
	}
	return strings.Join(all, ",")
}

func (s step) fillBroker(ctx context.Context, n *site.Node) error {
	err := site.Retry(ctx, func() error {
		if h := s.Main.Health(ctx); !slices.Contains(h.Brokers, n.ID) {
			return fmt.Errorf("%v has not registered: %v", n, h)
		}
		return nil
	})
	if err != nil || s.Main.Layout.Balancer {
		return err
	}
	by := plan.Pick(s.rand, "replicas", "bytes", "goals")
	return site.Retry(ctx, func() error { return s.balance(ctx, "--by "+by) })
}

// balance follows the manual if the command fails or is killed, because its reassignments continue and keep their throttle.
func (s step) balance(ctx context.Context, flags string) error {
	err := s.Main.Run(ctx, "partitions balance %s --throttle 50MB", flags).Err()
	if err != nil {
		return errors.Join(err, s.Main.Persist(ctx, "partitions wait"))
	}
	return nil
}

// removable spares the first broker and the first controller, which running clients, mirrors and nodes have among their bootstrap servers.
func (s step) removable(nodes []*site.Node) []*site.Node {
	brokers := s.Main.Brokers()
	return slices.DeleteFunc(nodes, func(n *site.Node) bool {
		return n == brokers[0] || n == s.Main.Controllers()[0] || n.Roles != site.Controller && len(brokers) == fewestNodes
	})
}

func (s step) removeBroker(ctx context.Context) error {
	candidates := s.removable(s.withRoles(site.Broker))
	if len(candidates) == 0 {
		return errSkipped
	}
	n := plan.Pick(s.rand, candidates...)
	defer s.retire(ctx, n)
	n.Leaving.Store(true)
	if s.Main.Layout.Balancer || s.oneIn(2) {
		return s.Main.Persist(ctx, "cluster decommission %d --yes", n.ID)
	}
	// Until the broker is unregistered, other steps can assign replicas to it again, and it must run to hand them over.
	start := func() {}
	return site.Retry(ctx, func() error {
		start()
		start = func() {}
		if err := s.balance(ctx, fmt.Sprint("--without ", n.ID)); err != nil {
			return err
		}
		start = n.Stop(syscall.SIGTERM)
		return s.Main.Run(ctx, "cluster unregister --broker %d --yes", n.ID).Err()
	})
}

// retire shuts a node down for good, and removes it from all bootstrap servers.
func (s step) retire(ctx context.Context, n *site.Node) {
	defer n.Stop(syscall.SIGTERM)()
	n.Retire()
	s.Main.CreateProfile(context.WithoutCancel(ctx))
	controllers := joinNodes(s.Main.Controllers(), func(n *site.Node) string { return n.Host + ":9093" })
	for _, other := range s.Main.Nodes() {
		other.Configure(map[string]string{"controller.quorum.bootstrap.servers": controllers})
	}
}

func (s step) changeQuorum(ctx context.Context) error {
	voters, candidates := len(s.Main.Controllers()), s.removable(s.Main.Controllers())
	switch {
	case voters > fewestNodes && len(candidates) > 0 && (voters == mostNodes || !s.oneIn(3)):
		return s.removeController(ctx, plan.Pick(s.rand, candidates...))
	case voters < mostNodes:
		return s.addController(ctx)
	}
	return errSkipped
}

func (s step) addController(ctx context.Context) error {
	roles := site.Combined
	if s.Main.Layout.SeparateControllers || len(s.Main.Brokers()) == mostNodes {
		roles = site.Controller
	}
	n, err := s.addNode(ctx, roles)
	if err == nil {
		err = s.changeVoter(ctx, "add", n, "is already a voter")
	}
	if err != nil || roles == site.Controller {
		return err
	}
	return s.fillBroker(ctx, n)
}

func (s step) removeController(ctx context.Context, n *site.Node) error {
	if n.Leaving.Store(true); n.Roles == site.Combined {
		if err := s.Main.Persist(ctx, "cluster decommission %d --yes", n.ID); err != nil {
			return err
		}
	}
	const unknown = "the quorum has no controller"
	if err := s.changeVoter(ctx, "remove --yes", n, unknown, "is not a voter"); err != nil {
		return err
	}
	s.retire(ctx, n)
	return s.changeVoter(ctx, "remove --yes", n, unknown)
}

// changeVoter also accepts the errors that show that an earlier attempt has taken effect.
func (s step) changeVoter(ctx context.Context, command string, n *site.Node, done ...string) error {
	return site.Retry(ctx, func() error {
		result := s.Main.Run(ctx, "quorum %s %d", command, n.ID)
		if slices.ContainsFunc(done, func(text string) bool { return strings.Contains(result.Stderr, text) }) {
			return nil
		}
		return result.Err()
	})
}

// replaceDisk follows "Broker disk failure" or "Controller disk failure" in docs/operate/repair.md.
func (s step) replaceDisk(ctx context.Context) error {
	n, lost := s.node, s.node.Disks
	n.DiskAccess.Lock()
	defer n.DiskAccess.Unlock()
	defer n.Leaving.Store(false)
	defer n.Stop(syscall.SIGKILL)()
	if n.Roles == site.Broker && s.oneIn(2) {
		lost = []site.Disk{plan.Pick(s.rand, lost...)}
	}
	for _, d := range lost {
		s.note("%v loses %s", n, filepath.Base(d.Dir))
		s.Must(d.Erase())
	}
	if err := s.hold(ctx, n); n.Roles == site.Broker {
		return cmp.Or(err, n.Run(ctx, "storage format --cluster-id=%s -c server.properties --ignore-formatted", s.Main.ID).Err())
	}
	n.Leaving.Store(true) // The quorum can have one voter fewer until the command succeeds.
	return site.Retry(ctx, func() error { return n.Run(ctx, "storage replace-controller -c server.properties --yes").Err() })
}
