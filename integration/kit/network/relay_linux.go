package network

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/internal/testkit/testseeds"
	"kvorum/internal/testkit/testtier"
)

const (
	// relayTable is the hub's routing table that sends packets to the relay.
	relayTable = "100"
	// queueLength limits the packets in flight on one link. The relay drops further packets, as a router does.
	queueLength = 4096
	// The offsets of the addresses in an IPv4 header, and the header's minimum length.
	sourceOffset, destinationOffset, headerLength = 12, 16, 20
)

// Impairment describes a degraded link. The link does not reorder packets.
type Impairment struct {
	Loss   float64       // probability that a packet is dropped
	Delay  time.Duration // added to every packet
	Jitter time.Duration // upper bound of an additional, uniformly distributed delay
}

// Relay drops and delays packets in user space, because a kernel may lack netem. The hub routes only impaired links through the relay's TUN device.
type Relay struct {
	network *Network
	device  *os.File
	senders sync.WaitGroup

	mu    sync.Mutex
	links map[[2]netip.Addr]*impairedLink // by source and destination
}

type impairedLink struct {
	Impairment
	queue chan packet
}

type packet struct {
	data []byte
	due  time.Time
}

// StartRelay starts the network's only relay, which runs until the test ends. The test is skipped if the system has no TUN devices.
func (n *Network) StartRelay() *Relay {
	n.t.Helper()
	name := n.name + "t"
	device, err := openTUN(name)
	testtier.Needs(n.t, "a TUN device", err)
	r := &Relay{network: n, device: device, links: map[[2]netip.Addr]*impairedLink{}}
	var receiver sync.WaitGroup
	n.t.Cleanup(func() {
		device.Close()
		receiver.Wait()
		for _, l := range r.links {
			close(l.queue)
		}
		r.senders.Wait()
	})
	n.must("link", "set", name, "netns", n.hub())
	n.must("-n", n.hub(), "link", "set", name, "txqueuelen", fmt.Sprint(queueLength), "up")
	n.must("-n", n.hub(), "route", "add", "default", "dev", name, "table", relayTable)
	// Reverse path filtering would drop the packets that return from the relay.
	n.must("netns", "exec", n.hub(), "sh", "-c", "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $f; done")
	receiver.Go(r.receive)
	return r
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// Impair degrades the links until Network.Heal is called. A cut takes precedence over an impairment.
func (r *Relay) Impair(impairment Impairment, links ...Link) {
	n := r.network
	n.t.Helper()
	var rules []string
	for _, l := range links {
		from, to, device := n.Address(l.From), n.Address(l.To), fmt.Sprint("n", l.From)
		if l.From == Outside {
			device = "out"
		}
		r.configure([2]netip.Addr{netip.MustParseAddr(from), netip.MustParseAddr(to)}, impairment)
		// The rule names the incoming device, so that it does not match again when the packet returns from the relay.
		rules = append(rules, fmt.Sprintf("pref 20 from %s to %s iif %s lookup %s", from, to, device, relayTable))
	}
	n.addRules(rules)
}

func (r *Relay) configure(addresses [2]netip.Addr, impairment Impairment) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.links[addresses] == nil {
		queue := make(chan packet, queueLength)
		r.links[addresses] = &impairedLink{queue: queue}
		r.senders.Go(func() { r.send(queue) })
	}
	r.links[addresses].Impairment = impairment
}

// receive reads IPv4 packets until the device is closed.
func (r *Relay) receive() {
	buffer := make([]byte, 64<<10)
	for {
		size, err := r.device.Read(buffer)
		if err != nil {
			return
		}
		if size >= headerLength && buffer[0]>>4 == 4 {
			r.enqueue(bytes.Clone(buffer[:size]))
		}
	}
}

func (r *Relay) enqueue(data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.links[[2]netip.Addr{netip.AddrFrom4([4]byte(data[sourceOffset:])), netip.AddrFrom4([4]byte(data[destinationOffset:]))}]
	if l == nil || testseeds.Shared.Float64() < l.Loss {
		return
	}
	select {
	case l.queue <- packet{data, time.Now().Add(l.Delay + testseeds.Duration(l.Jitter+1))}:
	default:
	}
}

func (r *Relay) send(queue <-chan packet) {
	for p := range queue {
		time.Sleep(time.Until(p.due))
		_, _ = r.device.Write(p.data) // A failed write is a lost packet.
	}
}
