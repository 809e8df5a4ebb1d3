package protocol

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/owntag"
)

// ParkingOffer is a follower's consent that its leader holds a Fetch beyond the request's maximum wait while every partition of the session is idle.
type ParkingOffer struct {
	// MaxWait is the longest time for which the leader may hold the request.
	MaxWait time.Duration
	// Fetchers is the number of connections on which the follower fetches from this leader.
	Fetchers int
}

// AllowParking tells a follower that the leader can hold the next Fetch on this connection for up to maxWait.
func AllowParking(resp *kmsg.FetchResponse, maxWait time.Duration) {
	resp.UnknownTags.Set(owntag.Parking, binary.BigEndian.AppendUint32(nil, uint32(maxWait.Milliseconds())))
}

// AllowedParking returns the duration that AllowParking has set, or 0.
func AllowedParking(resp *kmsg.FetchResponse) time.Duration {
	value, _ := Tagged(&resp.UnknownTags, owntag.Parking)
	if len(value) < 4 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint32(value)) * time.Millisecond
}

// OfferParking adds an offer to a request.
func OfferParking(req *kmsg.FetchRequest, o ParkingOffer) {
	value := binary.BigEndian.AppendUint32(nil, uint32(o.MaxWait.Milliseconds()))
	req.UnknownTags.Set(owntag.Parking, binary.BigEndian.AppendUint16(value, uint16(o.Fetchers)))
}

// OfferedParking returns the offer of a request. It returns false if the request has none, or a truncated one.
func OfferedParking(req *kmsg.FetchRequest) (ParkingOffer, bool) {
	value, _ := Tagged(&req.UnknownTags, owntag.Parking)
	if len(value) < 6 {
		return ParkingOffer{}, false
	}
	return ParkingOffer{MaxWait: time.Duration(binary.BigEndian.Uint32(value)) * time.Millisecond, Fetchers: int(binary.BigEndian.Uint16(value[4:]))}, true
}
