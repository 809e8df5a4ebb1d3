package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"kvorum/config"
)

// nodeAddressTypes lists the address types of a Kubernetes node, starting with those that an outside client is most likely to reach.
var nodeAddressTypes = []string{"ExternalDNS", "ExternalIP", "InternalIP", "InternalDNS", "Hostname"}

// address returns the node's address for clients of a NodePort service, or "" if it has none.
func (n *kubeNode) address() string {
	for _, kind := range nodeAddressTypes {
		for _, a := range n.Status.Addresses {
			if a.Type == kind {
				return a.Address
			}
		}
	}
	return ""
}

// endpoint returns the address at which clients outside Kubernetes reach the service. A non-empty host replaces the discovered host. node is called
// only if the address depends on the pod's node.
func (s *service) endpoint(host string, node func() (kubeNode, error)) (config.Endpoint, error) {
	if len(s.Spec.Ports) != 1 {
		return config.Endpoint{}, permanentError{fmt.Errorf("has %d ports, but must have one", len(s.Spec.Ports))}
	}
	port := s.Spec.Ports[0]
	switch s.Spec.Type {
	case "LoadBalancer":
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			host = cmp.Or(host, ingress.Hostname, ingress.IP)
		}
		if host == "" {
			return config.Endpoint{}, errors.New("its load balancer has no address yet")
		}
		return config.Endpoint{Host: host, Port: port.Port}, nil
	case "NodePort":
		if host == "" {
			n, err := node()
			if err != nil {
				return config.Endpoint{}, err
			}
			if host = n.address(); host == "" {
				return config.Endpoint{}, errors.New("the pod's node has no address")
			}
		}
		return config.Endpoint{Host: host, Port: port.NodePort}, nil
	}
	return config.Endpoint{}, fmt.Errorf("has type %s, but must have type LoadBalancer or NodePort", s.Spec.Type)
}

// serviceEndpoint reads the named service and returns its endpoint.
func (f *configureFlags) serviceEndpoint(ctx context.Context, name, host string) (config.Endpoint, error) {
	s, err := f.api.service(ctx, name)
	if err != nil {
		return config.Endpoint{}, err
	}
	at, err := s.endpoint(host, func() (kubeNode, error) { return f.api.node(ctx, f.node) })
	if err != nil {
		return at, fmt.Errorf("service %s: %w", name, err)
	}
	return at, nil
}
