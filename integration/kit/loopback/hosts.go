package loopback

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// hostPorts is the number of consecutive ports that Hosts finds free on each host.
const hostPorts = 10

// Hosts returns n addresses of a random network in 127.0.0.0/8, and the first of ten ports that
// are free on all of them. The test is skipped on a system with only one loopback address.
func Hosts(t testing.TB, n int) (hosts []string, port int) {
	t.Helper()
	for range attempts {
		hosts, port = nil, firstPort+rand.IntN(lastPort-firstPort-hostPorts)
		network := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
		for i := range n {
			hosts = append(hosts, fmt.Sprint(network, i+1))
		}
		switch err := tryPorts(hosts, port); {
		case err == nil:
			return hosts, port
		case errors.Is(err, syscall.EADDRNOTAVAIL):
			testtier.Needs(t, "more than one loopback address", err)
		}
	}
	t.Fatalf("found no free ports in %d attempts", attempts)
	return nil, 0
}

func tryPorts(hosts []string, first int) error {
	for _, host := range hosts {
		for port := first; port < first+hostPorts; port++ {
			l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", host, port))
			if err != nil {
				return err
			}
			l.Close()
		}
	}
	return nil
}
