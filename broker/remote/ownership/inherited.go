package ownership

import (
	"bytes"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
)

// IsInherited reports whether another cluster has uploaded a segment. A restore records the source's prefix with each segment. That record identifies the
// segment even if the broker is wrongly configured with the same prefix, unless the broker records the prefix of its own uploads too.
func IsInherited(own object.Options, p core.Partition, s core.Segment) bool {
	if len(s.Custom) == 0 {
		return false
	}
	location, err := object.Locate(own.Prefix, p, s)
	return err == nil && location != object.Name{Partition: p, Start: s.Start, ID: s.ID}.Location(own.Prefix) ||
		!own.CustomFields.Prefix && bytes.Equal(s.Custom, object.CustomPrefix(own.Prefix))
}
