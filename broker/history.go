package broker

import (
	"fmt"

	"kvorum/broker/storage/logdirs"
	"kvorum/metadatalog/historyid"
	"kvorum/metadatalog/image"
)

// historyGuard keeps the metadata of another history away from the logs. A broker-only node already refuses to fetch it, but a combined node has no copy of
// its own, and any node can lose its metadata log. publisher.applyMu guards it.
type historyGuard struct {
	dirs *logdirs.Dirs
	// recorded is what this process has last written to the journals.
	recorded historyid.Copy
	// refusal is the reason why no further image is applied, or nil.
	refusal error
}

// admit returns an error unless the logs belong to the history of an image. It records that history before the caller applies the image. An image without a
// history passes, because the controllers of Apache Kafka and of release 0.10.0 have none.
func (g *historyGuard) admit(c *image.Changes, im *image.Image) error {
	end := im.At().Offset + 1
	// The end only has to tell these logs from a new quorum's logs, so it needs few writes.
	current := !g.recorded.History.ID.IsZero() && end <= g.recorded.End+g.recorded.End/8
	if g.refusal != nil || current && !historyid.Changed(c) {
		return g.refusal
	}
	h := historyid.Of(im)
	if h.ID.IsZero() {
		return nil
	}
	for path, own := range g.dirs.Histories() {
		if !own.Admits(h) {
			g.refusal = fmt.Errorf("the logs in %s belong to the metadata history %s, but the controllers have the history %s, probably because they all started "+
				"on empty volumes; start them on their previous disks, or recover the quorum (docs/operate/repair.md, \"Controllers started empty\"); to join "+
				"them instead, which turns the partitions that they do not know into stray logs, run `kvorum storage forget-history %s`", path, own.History.ID, h.ID, path)
			return g.refusal
		}
	}
	g.recorded = historyid.Copy{History: h, End: end}
	g.dirs.SetHistory(g.recorded)
	return nil
}
