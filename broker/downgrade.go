package broker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"kvorum/internal/release"
	"kvorum/metadatalog/downgrade"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
)

// markInterval is how often the broker compares the marks of its log directories with the metadata.
const markInterval = time.Second

// releaseMarker keeps the log directories marked with the oldest release that can serve the features in use. It has a goroutine of its own, so that a
// stalled disk does not delay the metadata.
type releaseMarker struct {
	broker  *Broker
	mirrors mirrorstate.Cache
	// seen is the image that was examined last, and confirmed is true if the marks were allowed to be lowered then.
	seen      *image.Image
	confirmed bool
	// required is the release with which the directories are marked, or nil while they may also have the mark of a later release.
	required *release.Release
}

// markRequiredRelease runs a releaseMarker until ctx is done.
func (b *Broker) markRequiredRelease(ctx context.Context) {
	m := &releaseMarker{broker: b}
	defer m.update() // A shutdown is the first step of a downgrade.
	if b.visible.Wait(ctx, func(im *image.Image) bool { return im.MetadataVersion() != 0 }) != nil {
		return
	}
	ticker := time.NewTicker(markInterval)
	defer ticker.Stop()
	for {
		m.update()
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// update adds marks on the evidence of any image, and removes marks only on the evidence of an image that the controllers have confirmed.
func (m *releaseMarker) update() {
	b := m.broker
	confirmed := !b.replicas.Unconfirmed()
	im := b.visible.Load()
	if im.MetadataVersion() == 0 || im == m.seen && confirmed == m.confirmed {
		return
	}
	required, features := downgrade.Required(downgrade.Cluster{Image: im, Mirrors: &m.mirrors})
	if m.required == nil || required != *m.required {
		if err := b.dirs.RequireRelease(required, markNote(required, features), confirmed); err != nil {
			return // The log directory has reported the error.
		}
		if features != nil {
			b.logger.Info("marked the log directories against a downgrade", "required_release", required.String(), "feature", features[0].Feature)
		}
		if m.required = nil; confirmed {
			m.required = &required
		}
	}
	m.seen, m.confirmed = im, confirmed
}

// markNote returns the text for an operator who looks at a marked log directory.
func markNote(required release.Release, features []downgrade.Obstacle) string {
	var note strings.Builder
	fmt.Fprintf(&note, "Required release of kvorum: %s\n\n", required)
	for _, f := range features {
		fmt.Fprintf(&note, "The cluster uses %s (%s). An earlier release %s.\n", f.Feature, f.InUse, f.Effect)
	}
	note.WriteString("\nThe files with DO-NOT-REMOVE in their names keep earlier releases from starting. Do not delete them or this file, whatever\n" +
		"the error message advises. Install the later release again, and run `kvorum cluster features check-downgrade`.\n")
	return note.String()
}
