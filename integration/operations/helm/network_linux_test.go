package helm

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/integration/kit/network"
)

// host returns the network namespace with the given name, and assigns one at the first call.
func (k *kubernetes) host(name string) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, ok := k.hosts[name]; !ok {
		if len(k.hosts) == hosts {
			k.Fatalf("no network namespace is left for %s", name)
		}
		k.hosts[name] = len(k.hosts)
	}
	return k.hosts[name]
}

func (k *kubernetes) address(name string) string { return k.network.Address(k.host(name)) }

func (k *kubernetes) snapshot() state {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state
}

// reconcileNetwork stands in for the cluster's DNS, kube-proxy, a cloud's load balancers, ExternalDNS and an ingress controller. Pods and outside clients
// get different hosts files, so a client fails if a broker advertises an internal name to it.
func (k *kubernetes) reconcileNetwork(s *state) {
	inside, outside := "127.0.0.1 localhost\n", "127.0.0.1 localhost\n"
	for _, service := range s.services.Items {
		name := service.Metadata.Name
		if service.Spec.ClusterIP == "None" {
			for _, p := range s.pods.Items {
				if p.Spec.Subdomain == name && service.selects(&p) {
					inside += fmt.Sprintf("%s %s.%s.%s.svc\n", k.address(p.hostKey()), p.Metadata.Name, name, namespace)
				}
			}
			continue
		}
		inside += fmt.Sprintf("%s %s.%s.svc\n", k.address("service/"+name), name, namespace)
		if address, host := k.serve(&service), service.Metadata.Annotations["external-dns.alpha.kubernetes.io/hostname"]; host != "" {
			outside += fmt.Sprintf("%s %s\n", address, host)
		}
	}
	for _, ingress := range s.ingresses.Items {
		outside += fmt.Sprintf("%s %s\n", k.address("ingress"), ingress.Spec.Rules[0].Host)
		k.listen("ingress", 443, k.passThrough)
	}
	for file, text := range map[string]string{"hosts": inside, "outside-hosts": outside} {
		if err := overwrite(k.path(file), text); err != nil {
			k.Error(err)
		}
	}
}

// overwrite changes a hosts file in place, because running processes have it mounted. It pads the text instead of truncating the file, because a process
// that reads an empty file cannot resolve any name.
func overwrite(path, text string) error {
	old, _ := os.ReadFile(path) // The first call creates the file.
	if text += strings.Repeat("\n", max(0, len(old)-len(text))); text == string(old) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// serve opens the ports of a service, and returns an IP address at which outside clients reach it.
func (k *kubernetes) serve(s *serviceObject) string {
	name, port := s.Metadata.Name, s.Spec.Ports[0]
	k.listen("service/"+name, port.Port, func(c net.Conn) {
		addresses := k.endpoints(name, "")
		if s.Spec.Type == "ClusterIP" { // kube-proxy selects one pod, and does not try another if that one is down.
			addresses = addresses[:min(1, len(addresses))]
		}
		k.forward(c, c, addresses)
	})
	if s.Spec.Type == "NodePort" {
		for i := range 3 {
			node := fmt.Sprintf("node-%d", i)
			k.listen(node, port.NodePort, func(c net.Conn) { k.forward(c, c, k.endpoints(name, node)) })
		}
		return k.address("node-0")
	}
	if s.Spec.Type == "LoadBalancer" && len(s.Status.LoadBalancer.Ingress) == 0 {
		status := object{"loadBalancer": object{"ingress": []object{{"ip": k.address("service/" + name)}}}}
		_ = k.call("PATCH", core("services/"+name+"/status"), object{"status": status}, nil) // The next pass tries again.
	}
	return k.address("service/" + name)
}

// endpoints returns the addresses behind a service. node is the node that received the connection on a node port, if any.
func (k *kubernetes) endpoints(name, node string) (addresses []string) {
	s := k.snapshot()
	for _, service := range s.services.Items {
		for _, p := range s.pods.Items {
			reachable := node == "" || service.Spec.ExternalTrafficPolicy != "Local" || p.Spec.NodeName == node
			if service.Metadata.Name == name && service.selects(&p) && reachable {
				addresses = append(addresses, fmt.Sprintf("%s:%d", k.address(p.hostKey()), p.port(service.Spec.Ports[0].TargetPort)))
			}
		}
	}
	slices.Reverse(addresses) // A scale-down then also removes the broker that clients bootstrap from.
	return addresses
}

// passThrough forwards a TLS connection to the backend of the Ingress that matches its server name.
func (k *kubernetes) passThrough(c net.Conn) {
	var hello bytes.Buffer
	var backend []string
	_ = tls.Server(peeked{c, io.TeeReader(c, &hello)}, &tls.Config{GetConfigForClient: func(info *tls.ClientHelloInfo) (*tls.Config, error) {
		for _, ingress := range k.snapshot().ingresses.Items {
			if rule := ingress.Spec.Rules[0]; rule.Host == info.ServerName {
				to := rule.HTTP.Paths[0].Backend.Service
				backend = []string{fmt.Sprintf("%s:%d", k.address("service/"+to.Name), to.Port.Number)}
			}
		}
		return nil, errors.ErrUnsupported // Only the server name is needed.
	}}).Handshake()
	k.forward(c, io.MultiReader(&hello, c), backend)
}

// peeked is a connection that is only read.
type peeked struct {
	net.Conn
	from io.Reader
}

func (p peeked) Read(b []byte) (int, error)  { return p.from.Read(b) }
func (p peeked) Write(b []byte) (int, error) { return len(b), nil }

// listen accepts connections on a port of the named host, unless it already does.
func (k *kubernetes) listen(host string, port int, handle func(net.Conn)) {
	address := fmt.Sprintf("%s:%d", k.address(host), port)
	if !k.listening[address] { // Only the reconcile goroutine uses k.listening.
		k.listening[address] = true
		k.accept(k.network.Listen(k.host(host), address), handle)
	}
}

// expose makes a server on the loopback interface reachable for pods, and returns the address for them. With a config, it terminates TLS.
func (k *kubernetes) expose(server string, config *tls.Config) string {
	k.Helper()
	listener, err := net.Listen("tcp", k.network.Address(network.Outside)+":0")
	k.must(err)
	if config != nil {
		listener = tls.NewListener(listener, config)
	}
	k.accept(listener, func(c net.Conn) { k.forward(c, c, []string{server}) })
	return listener.Addr().String()
}

func (k *kubernetes) accept(listener net.Listener, handle func(net.Conn)) {
	context.AfterFunc(k.Context(), func() { listener.Close() })
	k.workers.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			k.workers.Go(func() {
				defer context.AfterFunc(k.Context(), func() { c.Close() })()
				defer c.Close()
				handle(c)
			})
		}
	})
}

// forward connects a client, whose input is in from, to the first address that accepts a connection.
func (k *kubernetes) forward(client net.Conn, from io.Reader, addresses []string) {
	for _, address := range addresses {
		server, err := net.DialTimeout("tcp", address, 10*time.Second)
		if err != nil {
			continue
		}
		k.workers.Go(func() {
			_, _ = io.Copy(server, from) // Either side ends the connection by closing it.
			server.Close()
		})
		_, _ = io.Copy(client, server)
		return
	}
}

// outside runs kvorum on a host outside the Kubernetes cluster.
func (k *kubernetes) outside(input string, args ...string) (string, error) {
	command := append(k.network.Wrap(k.host("outside")),
		"sh", "-c", `mount --bind "$0" /etc/hosts && mount --bind /dev/null /etc/resolv.conf && exec "$@"`, k.path("outside-hosts"), "env", "-i", k.binary)
	return k.execute(append(command, args...), input, fmt.Sprintf("outside: kvorum %v", args))
}

// portForward returns a transport that connects from inside the pod's network namespace.
func (k *kubernetes) portForward(p *pod) *http.Transport {
	return &http.Transport{DialContext: func(_ context.Context, protocol, address string) (c net.Conn, err error) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread() // The thread stays locked, so it ends with the goroutine.
			var target *os.File
			if target, err = os.Open(k.network.NamespacePath(p.host)); err != nil {
				return
			}
			defer target.Close()
			if err = unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err == nil {
				c, err = net.Dial(protocol, address)
			}
		}()
		<-done
		return c, err
	}}
}

// send sends an HTTP request that must return status 200, and returns the response body.
func send(req *http.Request, transport *http.Transport) (string, error) {
	req.Close = true
	resp, err := (&http.Client{Transport: transport, Timeout: waitTimeout}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", req.URL, resp.Status, body)
	}
	return string(body), err
}
