package membership

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kvorum/internal/kafka"
)

// Exchange is the message that controllers use outside of Raft, during bootstrap and with controllers that start later. It carries the sender's
// identity and the members that the sender knows.
type Exchange struct {
	Self Replica
	// Settled is true if Members is the membership that the sender has persisted and is running with. Otherwise Members lists the replicas that the
	// sender has learned of so far.
	Settled bool
	// Replace is true if the sender requests to replace the member with its node ID. Only the operator's replace command and auto-join set it.
	Replace bool
	// In a request, Observe is true if the sender requests to join as an observer, unless it is already a member. In a response, Observe is true if
	// another node is the leader, and Why holds its address as node@host:port.
	Observe bool
	// Diverged is true in the request with which the sender reports that it has left the quorum, because the leader's log conflicts with its committed
	// entries.
	Diverged bool
	Members  []Replica // sorted by node ID, at most MaxControllers
	Origin   Origin
	// In a response, Why is the reason that a replace or observe request was rejected, in at most maxWhy bytes. In an observe request, it is the
	// sender's Raft address as host:port.
	Why string
}

// Origin is the quorum's state before the first command: either empty or an imported log. It must be the same on every controller.
type Origin struct {
	// End is the log end offset and the epoch of the last record.
	End kafka.EpochOffset
	// Base is the initial value of State.Base. It is greater than every epoch that the brokers of an imported cluster may have seen.
	Base kafka.LeaderEpoch
}

// String describes the origin for use in messages.
func (o Origin) String() string {
	return fmt.Sprintf("a log that ends at offset %d in epoch %d, with epochs after %d", o.End.Offset, o.End.Epoch, o.Base)
}

const (
	flagSettled = 1 << iota
	flagReplace
	flagObserve
	flagDiverged
)

// maxWhy limits the length of Exchange.Why, which is encoded in one byte.
const maxWhy = 255

// Encoded sizes, in bytes, of a replica and of the fields before the member list.
const (
	replicaSize  = 4 + 16 + 8
	exchangeHead = replicaSize + 1 + 8 + 4 + 4 + 1
)

// Append encodes the exchange:
//
//	self replica | flags uint8
//	origin: offset int64 | epoch int32 | base int32
//	count uint8 | count replicas | why: length uint8, text
//	replica: node int32 | directory 16 | instance uint64
func (e Exchange) Append(dst []byte) []byte {
	dst = appendReplica(dst, e.Self)
	flags := byte(0)
	if e.Settled {
		flags |= flagSettled
	}
	if e.Replace {
		flags |= flagReplace
	}
	if e.Observe {
		flags |= flagObserve
	}
	if e.Diverged {
		flags |= flagDiverged
	}
	dst = append(dst, flags)
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Origin.End.Offset))
	dst = binary.BigEndian.AppendUint32(dst, uint32(e.Origin.End.Epoch))
	dst = binary.BigEndian.AppendUint32(dst, uint32(e.Origin.Base))
	dst = append(dst, byte(len(e.Members)))
	for _, r := range e.Members {
		dst = appendReplica(dst, r)
	}
	why := e.Why[:min(len(e.Why), maxWhy)]
	return append(append(dst, byte(len(why))), why...)
}

func appendReplica(dst []byte, r Replica) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.NodeID))
	dst = append(dst, r.DirectoryID[:]...)
	return binary.BigEndian.AppendUint64(dst, r.Instance)
}

func decodeReplica(b []byte) (r Replica) {
	r.NodeID = kafka.NodeID(binary.BigEndian.Uint32(b))
	copy(r.DirectoryID[:], b[4:])
	r.Instance = binary.BigEndian.Uint64(b[20:])
	return r
}

var errNotExchange = errors.New("invalid controller exchange message")

// DecodeExchange decodes an exchange. The result does not reference b.
func DecodeExchange(b []byte) (e Exchange, err error) {
	if len(b) < exchangeHead {
		return e, fmt.Errorf("%w: %d bytes", errNotExchange, len(b))
	}
	e.Self = decodeReplica(b)
	flags, count := b[replicaSize], int(b[exchangeHead-1])
	e.Origin.End.Offset = kafka.Offset(binary.BigEndian.Uint64(b[replicaSize+1:]))
	e.Origin.End.Epoch = kafka.LeaderEpoch(binary.BigEndian.Uint32(b[replicaSize+9:]))
	e.Origin.Base = kafka.LeaderEpoch(binary.BigEndian.Uint32(b[replicaSize+13:]))
	b = b[exchangeHead:]
	if count > MaxControllers || len(b) < count*replicaSize+1 ||
		len(b) != count*replicaSize+1+int(b[count*replicaSize]) || flags > flagSettled|flagReplace|flagObserve|flagDiverged {
		return e, fmt.Errorf("%w: %d controllers in %d bytes, flags %#x", errNotExchange, count, len(b), flags)
	}
	e.Settled, e.Replace, e.Observe = flags&flagSettled != 0, flags&flagReplace != 0, flags&flagObserve != 0
	e.Diverged = flags&flagDiverged != 0
	for ; count > 0; count-- {
		r := decodeReplica(b)
		if r.NodeID < 0 || r.Instance == 0 || (len(e.Members) > 0 && e.Members[len(e.Members)-1].NodeID >= r.NodeID) {
			return e, fmt.Errorf("%w: controllers are unsorted or have an invalid identity", errNotExchange)
		}
		e.Members = append(e.Members, r)
		b = b[replicaSize:]
	}
	e.Why = string(b[1:])
	return e, nil
}
