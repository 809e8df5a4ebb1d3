package main

import (
	"archive/tar"
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// imageUser is the user ID of Apache Kafka's image, so that both images can use the same volumes.
const imageUser = 1000

// imageProperties is the configuration that `kvorum server` uses in a container that has no other.
//
//go:embed files/image.properties
var imageProperties []byte

// imageConfig tells container engines how to run the binary. CLUSTER_ID has the default value of Apache Kafka's image, also so that volumes can be
// shared; users override it for their own cluster.
func imageConfig(p *program) v1.Config {
	return v1.Config{
		User:         "1000:1000",
		Env:          []string{"PATH=/usr/bin", "HOME=/var/lib/kafka", "CLUSTER_ID=5L6g3nShT-eMCtK--X86sw"},
		Entrypoint:   []string{"/usr/bin/kvorum"},
		Cmd:          []string{"server"},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}},
		Labels: map[string]string{
			"org.opencontainers.image.title": "kvorum", "org.opencontainers.image.version": p.version,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
}

// writeImage writes a container image that has no base image. `docker load`, `podman load` and skopeo can read the file.
func writeImage(path string, p *program, shared []file) error {
	layer, err := imageLayer(p, shared)
	if err != nil {
		return err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	history := v1.History{Created: v1.Time{Time: p.time}, CreatedBy: "kvorum " + p.version}
	if image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: history}); err != nil {
		return err
	}
	image, err = mutate.ConfigFile(image, withConfig(image, p))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "kvorum-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tags := []string{"kvorum:" + p.version, "kvorum:latest"}
	if err := writeLayout(dir, image, tags); err != nil {
		return err
	}
	return writeFile(path, func(to io.Writer) error { return packLayout(to, dir, p) })
}

// withConfig returns the image's config file with the run configuration and the platform set.
func withConfig(image v1.Image, p *program) *v1.ConfigFile {
	config, err := image.ConfigFile()
	if err != nil {
		panic(err) // The image is in memory, so reading it cannot fail.
	}
	config = config.DeepCopy()
	config.Architecture, config.OS, config.Created, config.Config = p.arch, p.os, v1.Time{Time: p.time}, imageConfig(p)
	return config
}

// imageLayer returns the image's file system.
func imageLayer(p *program, shared []file) (v1.Layer, error) {
	binary, err := os.ReadFile(p.path)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	t := &tree{Writer: tar.NewWriter(&out), time: p.time}
	for _, dir := range []string{
		"etc/", "etc/kafka/", "etc/kafka/docker/", "etc/ssl/", "etc/ssl/certs/",
		"usr/", "usr/bin/", "usr/share/", "usr/share/doc/", "usr/share/doc/kvorum/", "var/", "var/lib/",
	} {
		t.add(tar.Header{Name: dir, Mode: 0o755}, nil)
	}
	t.add(tar.Header{Name: "tmp/", Mode: 0o1777}, nil)
	for _, dir := range []string{"var/lib/kafka/", "var/lib/kafka/data/"} {
		t.add(tar.Header{Name: dir, Mode: 0o755, Uid: imageUser, Gid: imageUser}, nil)
	}
	t.add(tar.Header{Name: "etc/passwd", Mode: 0o644}, []byte("root:x:0:0::/:/\nkafka:x:1000:1000::/var/lib/kafka:/\n"))
	t.add(tar.Header{Name: "etc/group", Mode: 0o644}, []byte("root:x:0:\nkafka:x:1000:\n"))
	t.add(tar.Header{Name: "etc/ssl/certs/ca-certificates.crt", Mode: 0o644}, rootsPEM())
	t.add(tar.Header{Name: "usr/share/doc/kvorum/CA-CERTIFICATES-LICENSE", Mode: 0o644}, []byte(rootsNotice))
	for _, f := range shared {
		if f.name == licenseFile || f.name == modulesFile {
			t.add(tar.Header{Name: "usr/share/doc/kvorum/" + f.name, Mode: 0o644}, f.data)
		}
	}
	// This file has no secrets and is never edited in place. It is world-readable so that the container can run with any user ID.
	t.add(tar.Header{Name: "etc/kafka/docker/server.properties", Mode: 0o644}, imageProperties)
	t.add(tar.Header{Name: "usr/bin/kvorum", Mode: 0o755}, binary)
	for _, f := range p.libraries {
		t.add(tar.Header{Name: f.name, Mode: 0o755}, f.data)
	}
	if err := errors.Join(t.err, t.Close()); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(out.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

// writeLayout writes an image as an OCI layout directory. It adds manifest.json for engines that predate that layout.
func writeLayout(dir string, image v1.Image, tags []string) error {
	var index v1.ImageIndex = empty.Index
	for _, tag := range tags {
		names := map[string]string{"io.containerd.image.name": "docker.io/library/" + tag, "org.opencontainers.image.ref.name": tag}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Annotations: names}})
	}
	if _, err := layout.Write(dir, index); err != nil {
		return err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return err
	}
	blob := func(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }
	entry := struct {
		Config   string
		RepoTags []string
		Layers   []string
	}{Config: blob(manifest.Config), RepoTags: tags}
	for _, l := range manifest.Layers {
		entry.Layers = append(entry.Layers, blob(l))
	}
	text, err := json.Marshal([]any{entry})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "manifest.json"), text, 0o644)
}

// packLayout writes the layout directory as a tar file, sorted by name.
func packLayout(to io.Writer, dir string, p *program) error {
	t := &tree{Writer: tar.NewWriter(to), time: p.time}
	root := os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir():
			t.add(tar.Header{Name: name + "/", Mode: 0o755}, nil)
			return t.err
		}
		data, err := fs.ReadFile(root, name)
		if err == nil {
			t.add(tar.Header{Name: name, Mode: 0o644}, data)
		}
		return errors.Join(err, t.err)
	})
	return errors.Join(err, t.Close())
}
