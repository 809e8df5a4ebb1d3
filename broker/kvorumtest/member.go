package kvorumtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"kvorum/admin/storage"
	"kvorum/config"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
	"kvorum/quorum/controller"
)

const (
	// startTimeout is how long a node may take to start serving. It allows for a heavily loaded machine.
	startTimeout = time.Minute
	// shutdownTimeout limits the controlled shutdown of a broker.
	shutdownTimeout = 2 * time.Second
)

// member is one broker of the cluster, running or stopped.
type member struct {
	id                 int
	dir                string
	formatted          bool
	client, controller string       // current or most recent listener addresses
	stop               func() error // nil while the broker is stopped
}

// configured returns a node's configuration. It formats the node's directories before its first start.
func (c *Cluster) configured(m *member) (*config.Node, error) {
	toController := ""
	if m.id > 1 {
		toController = c.members[0].controller
	}
	cfg, err := c.options.node(m, toController)
	if err != nil || m.formatted {
		return cfg, err
	}
	if err := format(cfg, c.id); err != nil {
		return nil, err
	}
	m.formatted = true
	return cfg, nil
}

// start runs a node and waits until it is serving.
func (c *Cluster) start(ctx context.Context, m *member) error {
	cfg, err := c.configured(m)
	if err != nil {
		return err
	}
	run, cancel := context.WithCancel(context.Background())
	serving, ended := make(chan node.Serving, 1), make(chan error, 1)
	go func() {
		ended <- node.Run(run, cfg, node.Options{
			Logger: c.options.logger, ShutdownTimeout: shutdownTimeout, Intercept: c.faults.interceptor(run, m.id),
			Ready: func(s node.Serving) { serving <- s },
		})
	}()
	m.stop = func() error {
		cancel()
		return <-ended
	}
	ctx, cancelTimeout := context.WithTimeout(ctx, startTimeout)
	defer cancelTimeout()
	select {
	case at := <-serving:
		if at.Client == nil { // The node keeps running as the controller.
			return fmt.Errorf("broker %d failed to start: it was decommissioned", m.id)
		}
		m.setAddresses(at)
		return nil
	case err := <-ended:
		cancel()
		m.stop = nil
		return fmt.Errorf("broker %d failed to start: %w", m.id, err)
	case <-ctx.Done():
		return fmt.Errorf("broker %d did not become ready: %w", m.id, errors.Join(ctx.Err(), m.end()))
	}
}

func (m *member) setAddresses(at node.Serving) {
	m.client = at.Client.String()
	if at.Controller != nil {
		m.controller = at.Controller.String()
	}
}

// end stops the node if it is running. It returns an error if the node had already failed or did not shut down cleanly.
func (m *member) end() error {
	if m.stop == nil {
		return nil
	}
	err := m.stop()
	m.stop = nil
	if err != nil {
		return fmt.Errorf("broker %d stopped with an error: %w", m.id, err)
	}
	return nil
}

// keepPorts reserves the ports of a stopped node for its next start. It closes a connection from the accepting side, which leaves the port in
// TIME_WAIT for about a minute. During that time, the kernel assigns the port only to a process that requests it by number, and not to a concurrent
// test that binds port 0.
func (m *member) keepPorts() {
	for _, address := range []string{m.client, m.controller} {
		if address != anyPort {
			_ = enterTimeWait(address) // if the port is lost anyway, the next start reports it
		}
	}
}

func enterTimeWait(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer client.Close()
	accepted, err := l.Accept()
	if err != nil {
		return err
	}
	return accepted.Close()
}

// format formats the node's directories for the cluster. On the controller, it also bootstraps the quorum.
func format(cfg *config.Node, cluster string) error {
	f := &storage.Format{
		ClusterID: cluster, NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, Controller: cfg.Controller,
	}
	if cfg.Controller {
		// The port is a placeholder. The running node records its real port in the metadata log.
		f.Voters = []nodedir.Voter{{ID: cfg.ID, Host: "127.0.0.1", Port: 1, Listener: cfg.Listeners[0].Name}}
		var err error
		if f.Bootstrap, err = controller.NewBootstrap(image.MaxMetadataVersion, nil, nil); err != nil {
			return err
		}
	}
	_, err := f.Run()
	return err
}
