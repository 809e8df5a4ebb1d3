package peer

import (
	"archive/zip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/testkit/testtier"
)

const (
	// pluginVersion is the release of Aiven's tiered storage plugin that kvorum is tested with.
	pluginVersion = "1.0.0"
	// movedClass is a class that the plugin needs and that Apache Kafka 4.4 has moved to another package.
	movedClass = "org/apache/kafka/common/utils/ByteBufferInputStream.class"
)

// TieredStoragePlugin downloads Aiven's tiered storage plugin with its file system backend, and returns the value of
// remote.log.storage.manager.class.path for this release. The test is skipped if the jars are unavailable.
func (k *Kit) TieredStoragePlugin(t testing.TB) string {
	t.Helper()
	classpath, err := k.pluginClasspath()
	testtier.Needs(t, "Aiven's tiered storage plugin "+pluginVersion, err)
	return classpath
}

func (k *Kit) pluginClasspath() (string, error) {
	home, unlock, err := lockHome()
	if err != nil {
		return "", err
	}
	defer unlock()
	jars := filepath.Join(home, "tiered-storage-"+pluginVersion)
	if err := fetch("tiered.xml", k.Version, home, jars, "-Dplugin.version="+pluginVersion); err != nil {
		return "", err
	}
	classpath := filepath.Join(jars, "*")
	if k.Version != V44 {
		return classpath, nil
	}
	classes := jars + "-classes"
	return classpath + ":" + classes, extractMovedClass(home, classes)
}

// extractMovedClass copies movedClass from the clients jar of the previous release into a directory.
func extractMovedClass(home, classes string) error {
	target := filepath.Join(classes, movedClass)
	if _, err := os.Stat(target); err == nil {
		return nil
	}
	name := "kafka-clients-" + string(V43)
	if err := (&Kit{Version: V43, home: home}).fetchJar("kafka-clients", filepath.Join(home, name)); err != nil {
		return err
	}
	jar, err := zip.OpenReader(filepath.Join(home, name, name+".jar"))
	if err != nil {
		return err
	}
	defer jar.Close()
	class, err := fs.ReadFile(jar, movedClass)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target+".new", class, 0o644)); err != nil {
		return err
	}
	return os.Rename(target+".new", target)
}
