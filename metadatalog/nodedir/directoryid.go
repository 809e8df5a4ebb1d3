package nodedir

import (
	"crypto/sha256"
	"fmt"

	"kvorum/internal/kafka"
)

// DerivedDirectoryID derives the directory ID of an initial controller in a quorum that no operator formats. Each node formats itself, in any order,
// so all of them must compute the same IDs. A directory that was wiped and reformatted gets the same ID, but a different formatting instance.
func DerivedDirectoryID(clusterID string, id kafka.NodeID) kafka.DirectoryID {
	for n := 0; ; n++ {
		sum := sha256.Sum256(fmt.Appendf(nil, "kvorum controller directory\x00%s\x00%d\x00%d", clusterID, id, n))
		directory := kafka.DirectoryID(sum[:16])
		directory[6], directory[8] = directory[6]&0x0f|0x40, directory[8]&0x3f|0x80 // a version 4 UUID, like all other IDs
		if !directory.Reserved() && directory.String()[0] != '-' {
			return directory
		}
	}
}
