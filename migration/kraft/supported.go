package kraft

import (
	"errors"
	"fmt"

	"kvorum/metadatalog/image"
)

// Supported returns an error if kvorum controllers cannot use this metadata.
func Supported(im *image.Image) error {
	mv := im.MetadataVersion()
	if mv < image.MinMetadataVersion || mv > image.MaxMetadataVersion {
		return fmt.Errorf("the cluster's metadata.version is %s, but kvorum supports %s to %s: set a supported version with Apache Kafka's kafka-features before "+
			"the import",
			mv, image.MinMetadataVersion, image.MaxMetadataVersion)
	}
	if s := im.ZkMigrationState(); s == image.ZkPreMigration || s == image.ZkMigration {
		return errors.New("a migration from ZooKeeper is in progress: finalize it before the import")
	}
	for _, f := range image.SupportedFeatures() {
		if level := im.FeatureLevel(f.Name); level > f.MaxSupportedVersion {
			return fmt.Errorf("the cluster's %s is %d, but kvorum supports only levels up to %d: upgrade kvorum", f.Name, level, f.MaxSupportedVersion)
		}
	}
	return nil
}
