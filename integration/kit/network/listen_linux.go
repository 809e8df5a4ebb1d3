package network

import (
	"errors"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Listen opens a TCP listener in a host's namespace. If the address is a loopback address, the host reaches the listener during any network partition.
func (n *Network) Listen(host int, address string) net.Listener {
	n.t.Helper()
	runtime.LockOSThread() // After a failure, the thread stays locked, so that no other goroutine runs in the host's namespace.
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		n.t.Fatal(err)
	}
	defer own.Close()
	target, err := os.Open(n.NamespacePath(host))
	if err != nil {
		n.t.Fatal(err)
	}
	defer target.Close()
	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		n.t.Fatalf("enter the namespace of host %d: %v", host, err)
	}
	listener, err := net.Listen("tcp", address)
	if err := errors.Join(err, unix.Setns(int(own.Fd()), unix.CLONE_NEWNET)); err != nil {
		n.t.Fatalf("listen on host %d: %v", host, err)
	}
	runtime.UnlockOSThread()
	return listener
}
