package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/quorum/raft/internal/membership"
)

// protocolVersion is the version of the protocol that follows the hello. A peer with a different version is rejected with an explanatory error.
const protocolVersion = 1

// helloMagic starts every connection, in both directions.
const helloMagic = "KVRM"

// purpose identifies what a connection carries after the handshake.
type purpose uint8

const (
	purposeRefused  purpose = iota // only in a response; the text gives the reason
	purposeExchange                // one exchange frame in each direction; see membership.Exchange
	purposeMessages                // Raft message frames, in one direction
	purposeChunks                  // snapshot chunk frames, in one direction
	purposes
)

// String returns the name of the purpose for use in messages.
func (p purpose) String() string {
	names := [...]string{"refused", "exchange", "messages", "snapshot"}
	if int(p) < len(names) {
		return names[p]
	}
	return "purpose " + strconv.Itoa(int(p))
}

// hello is the handshake frame that each end of a connection sends first, starting with the dialer. If a hello is not what the receiver expects, the
// receiver closes the connection without reading further.
type hello struct {
	purpose purpose
	cluster string
	// sender and target identify the replicas. target is zero in an exchange, where the target's instance is not known yet. The node IDs are always
	// known.
	sender, target         membership.ReplicaID
	senderNode, targetNode kafka.NodeID
	// text is the reason for a rejection, or the dialer's Raft address as host:port.
	text string
}

// maxRefusal limits the length of the text, in bytes.
const maxRefusal = 255

// append encodes the hello:
//
//	magic 4 | version uint16 | purpose uint8 | cluster length uint8 | cluster
//	sender uint64 | target uint64 | sender node int32 | target node int32
//	text length uint8 | text
func (h hello) append(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(dst, helloMagic...)
	dst = be.AppendUint16(dst, protocolVersion)
	dst = append(dst, byte(h.purpose), byte(len(h.cluster)))
	dst = append(dst, h.cluster...)
	dst = be.AppendUint64(dst, uint64(h.sender))
	dst = be.AppendUint64(dst, uint64(h.target))
	dst = be.AppendUint32(dst, uint32(h.senderNode))
	dst = be.AppendUint32(dst, uint32(h.targetNode))
	text := h.text[:min(len(h.text), maxRefusal)]
	dst = append(dst, byte(len(text)))
	return append(dst, text...)
}

var errNotHello = errors.New("peer does not use the kvorum controller protocol")

// decodeHello decodes a hello. The result does not reference b.
func decodeHello(b []byte) (h hello, err error) {
	be := binary.BigEndian
	if len(b) < len(helloMagic)+2 || string(b[:4]) != helloMagic {
		return h, errNotHello
	}
	if v := be.Uint16(b[4:]); v != protocolVersion {
		return h, fmt.Errorf("peer uses version %d of the controller protocol, but this binary uses version %d", v, protocolVersion)
	}
	if len(b) < 8 {
		return h, errNotHello
	}
	h.purpose = purpose(b[6])
	n := int(b[7])
	b = b[8:]
	if len(b) < n+8+8+4+4+1 || h.purpose >= purposes {
		return h, errNotHello
	}
	h.cluster, b = string(b[:n]), b[n:]
	h.sender, h.target = membership.ReplicaID(be.Uint64(b)), membership.ReplicaID(be.Uint64(b[8:]))
	h.senderNode, h.targetNode = kafka.NodeID(be.Uint32(b[16:])), kafka.NodeID(be.Uint32(b[20:]))
	if b = b[24:]; len(b) != 1+int(b[0]) {
		return h, errNotHello
	}
	h.text = string(b[1:])
	return h, nil
}
