package kit

import (
	"net"
	"testing"

	"kvorum/integration/kit/loopback"
)

// TestAddresses listens on all addresses simultaneously to check that they are distinct and free.
func TestAddresses(t *testing.T) {
	seen := map[string]bool{}
	for _, a := range loopback.Addresses(t, 50) {
		if seen[a] {
			t.Fatalf("%s was returned twice", a)
		}
		seen[a] = true
		l, err := net.Listen("tcp", a)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
}
