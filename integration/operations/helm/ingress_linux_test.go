//go:build processes

package helm

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	kube "kvorum/integration/kit/kubernetes"
)

// startPassthroughProxy stands in for an ingress controller and its DNS records. It forwards each TLS connection to the backend of the Ingress that has the
// connection's server name. It reads the Ingresses once.
func (k *kubernetes) startPassthroughProxy() {
	k.Helper()
	var ingresses struct {
		Items []struct {
			Spec struct {
				Rules []struct {
					Host string
					HTTP struct {
						Paths []struct {
							Backend struct {
								Service struct {
									Name string
									Port struct{ Number int }
								}
							}
						}
					}
				}
			}
		}
	}
	k.get("ingresses", &ingresses)
	backends := map[string]string{}
	for _, ingress := range ingresses.Items {
		rule := ingress.Spec.Rules[0]
		service := rule.HTTP.Paths[0].Backend.Service
		backends[rule.Host] = fmt.Sprintf("%s.%s.svc:%d", service.Name, namespace, service.Port.Number)
		k.Must("echo " + kube.HubAddress + " " + rule.Host + " >> ../hosts")
	}
	listener := k.Listen(443)
	var workers sync.WaitGroup
	k.Cleanup(workers.Wait)
	workers.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			workers.Go(func() { k.passThrough(c, backends) })
		}
	})
}

func (k *kubernetes) passThrough(client net.Conn, backends map[string]string) {
	defer context.AfterFunc(k.Context(), func() { client.Close() })()
	defer client.Close()
	var hello bytes.Buffer
	var backend string
	_ = tls.Server(peeked{client, io.TeeReader(client, &hello)}, &tls.Config{GetConfigForClient: func(info *tls.ClientHelloInfo) (*tls.Config, error) {
		backend = backends[info.ServerName]
		return nil, errors.ErrUnsupported // Only the server name is needed.
	}}).Handshake()
	server, err := k.Dial(k.Context(), "tcp", backend)
	if err != nil {
		return
	}
	var upload sync.WaitGroup
	upload.Go(func() {
		_, _ = io.Copy(server, io.MultiReader(&hello, client)) // Either side ends the connection by closing it.
		server.Close()
	})
	_, _ = io.Copy(client, server)
	client.Close()
	upload.Wait()
}

// peeked is a connection that is only read.
type peeked struct {
	net.Conn
	from io.Reader
}

func (p peeked) Read(b []byte) (int, error)  { return p.from.Read(b) }
func (p peeked) Write(b []byte) (int, error) { return len(b), nil }
