package broker

import (
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// cordon applies cordoned.log.dirs. Unlike other dynamic configs, it must take effect before the replicas of the same image are created.
func (p *publisher) cordon(layers *config.Layers) {
	if layers != p.cordonedBy {
		p.cordonedBy = layers
		p.broker.dirs.Cordon(layers.Running().CordonedDirs)
	}
}

// cordonedReport returns the cordoned directories for heartbeats, or nil if there is nothing to report. Controllers that predate metadata.version
// 4.3-IV0 do not know the field.
func (b *Broker) cordonedReport(im *image.Image) []kafka.DirectoryID {
	if im.MetadataVersion().Before(image.MV43IV0) {
		return nil
	}
	ids := b.dirs.Cordoned()
	if own := im.Broker(kafka.BrokerID(b.cfg.Node.ID)); ids == nil && own != nil && len(own.CordonedDirectories) > 0 {
		return []kafka.DirectoryID{} // clears the list in the registration
	}
	return ids
}
