package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kvorum/config/objectstore"
)

// The Java classes whose formats kvorum implements.
const (
	aivenPluginClass   = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
	topicMetadataClass = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"
	backendPackage     = "io.aiven.kafka.tieredstorage.storage."
	s3Backend          = backendPackage + "s3.S3Storage"
	azureBackend       = backendPackage + "azure.AzureBlobStorage"
	directoryBackend   = backendPackage + "filesystem.FileSystemStorage"
)

// credentialSources maps the credentials providers in the AWS SDK's package software.amazon.awssdk.auth.credentials to their equivalents.
var credentialSources = map[string]objectstore.CredentialSource{
	"DefaultCredentialsProvider": objectstore.DefaultChain, "EnvironmentVariableCredentialsProvider": objectstore.Environment,
	"ProfileCredentialsProvider": objectstore.Profile, "WebIdentityTokenFileCredentialsProvider": objectstore.Role,
	"ContainerCredentialsProvider": objectstore.Role, "InstanceProfileCredentialsProvider": objectstore.Role,
}

// remote reads the tiered storage configs. A controller only validates topic configs, so it needs to know no more than whether tiering is enabled.
func (p *nodeParser) remote(n *Node) {
	hasURL := p.value(remoteURLKey).Text != ""
	if hasURL && !p.set(remoteEnableKey) {
		n.Static[remoteEnableKey] = "true"
	}
	switch {
	case n.Broker == nil:
	case Layers{Static: n.Static}.RemoteStorageEnabled():
		n.Broker.Remote = pluginParser{p}.storage()
		n.Broker.Backup = RemoteBackup{p.millis("kvorum.remote.backup.interval.ms"), p.value("kvorum.remote.backup.public.key.file").Text}
	default:
		for _, name := range slices.Sorted(maps.Keys(p.lines)) {
			if standard, _ := PluginName(n.Static, name); isAppliedPluginName(standard) || name == remoteURLKey && hasURL {
				n.WithoutEffect = append(n.WithoutEffect, name)
			}
		}
	}
}

// pluginParser reads the configs of the tiered storage plugins. Its methods take names with the default prefixes, and report names as they are written.
type pluginParser struct{ *nodeParser }

func (p pluginParser) written(standard string) string {
	prefix := standard[:strings.Index(standard, ".config.")+len(".config.")]
	return pluginPrefix(p.layers.Static, prefix) + standard[len(prefix):]
}

// get returns the value of a plugin's config. It returns the zero Value if the config is invalid, or is unset and has no default.
func (p pluginParser) get(standard string) Value {
	k := *cmp.Or(pluginIndex[standard], &Key{Type: String})
	k.Name = p.written(standard)
	text, set := p.layers.Static[k.Name]
	if !set && !k.Default.Set() {
		return Value{}
	} else if !set {
		text = k.Default.Text
	}
	v, err := k.Parse(text)
	if err != nil {
		p.fail(k.Name, "%w", err)
	} else if p.from[k.Name] != "" && quoted(text) {
		p.fail(k.Name, "%s: %s", k.Name, quotedValueMessage)
	}
	return v
}

// refuse records an error that starts with the name of a plugin's config.
func (p pluginParser) refuse(standard, format string, args ...any) {
	name := p.written(standard)
	p.fail(name, "%s"+format, append([]any{name}, args...)...)
}

func (p pluginParser) require(standard, reason string) string {
	text := p.get(standard).Text
	if text == "" {
		p.refuse(standard, " is not set; %s", reason)
	}
	return text
}

func (p pluginParser) checkClasses() {
	const storage, metadata = "remote.log.storage.manager.class.name", "remote.log.metadata.manager.class.name"
	if class := p.value(storage).Text; class != "" && class != aivenPluginClass {
		p.fail(storage, "%s=%s: kvorum cannot load Java classes, and reads only the objects of %s", storage, class, aivenPluginClass)
	}
	if class := p.value(metadata).Text; class != topicMetadataClass {
		p.fail(metadata, "%s=%s: kvorum cannot load Java classes, and reads only the metadata of %s", metadata, class, topicMetadataClass)
	}
}

func (p pluginParser) storage() RemoteStorage {
	before := len(p.errs)
	if p.checkClasses(); len(p.errs) > before {
		return RemoteStorage{} // the remaining configs belong to another plugin
	}
	const topic = rlmm + "remote.log.metadata.topic."
	fields := p.get(rsm + "custom.metadata.fields.include").List
	r := RemoteStorage{
		Enabled: true, Store: p.store(), ChunkSize: int(p.get(rsm + "chunk.size").Int),
		Compress: p.get(rsm + "compression.enabled").Bool, CompressHeuristic: p.get(rsm + "compression.heuristic.enabled").Bool,
		CustomFields: CustomFields{
			Size: slices.Contains(fields, "REMOTE_SIZE"), Prefix: slices.Contains(fields, "OBJECT_PREFIX"), Key: slices.Contains(fields, "OBJECT_KEY"),
		},
		MaxCustomBytes: p.int("remote.log.metadata.custom.metadata.max.bytes"), UploadBytesPerSecond: p.get(rsm + "upload.rate.limit.bytes.per.second").Int,
		Metadata: RemoteMetadata{
			Partitions: int32(p.get(topic + "num.partitions").Int), ReplicationFactor: int16(p.get(topic + "replication.factor").Int),
			MinISR: int32(p.get(topic + "min.isr").Int), RetentionMs: p.get(topic + "retention.ms").Int,
		},
		TaskInterval: p.millis("remote.log.manager.task.interval.ms"),
		CacheBytes:   p.value("kvorum.remote.storage.cache.bytes").Int, MaxPendingReads: p.int("remote.log.reader.max.pending.tasks"),
		CopyQuota:  p.window("remote.log.manager.copy.quota.window.num", "remote.log.manager.copy.quota.window.size.seconds"),
		FetchQuota: p.window("remote.log.manager.fetch.quota.window.num", "remote.log.manager.fetch.quota.window.size.seconds"),
	}
	r.ReadAheadBytes = min(p.get(rsm+"fetch.chunk.cache.prefetch.max.size").Int, r.CacheBytes/4)
	if format := p.get(rsm + "segment.format").Text; !strings.EqualFold(format, "kafka") {
		p.refuse(rsm+"segment.format", "=%s: kvorum supports only the kafka format", format)
	}
	if r.CompressHeuristic && !r.Compress {
		p.refuse(rsm+"compression.enabled", " must be enabled if %s is", p.written(rsm+"compression.heuristic.enabled"))
	}
	if p.get(rsm + "encryption.enabled").Bool {
		r.KeyPairID, r.KeyPairs = p.keyPairs()
	} else {
		p.checkEncryptionNames()
	}
	return r
}

// checkEncryptionNames rejects unknown encryption configs. If a misspelled encryption.enabled were ignored, the broker would upload plaintext.
func (p pluginParser) checkEncryptionNames() {
	for _, name := range slices.Sorted(maps.Keys(p.lines)) {
		if standard, _ := PluginName(p.layers.Static, name); strings.HasPrefix(standard, rsm+"encrypt") && !isAppliedPluginName(standard) {
			p.fail(name, "unknown config %s, and segments would not be encrypted; set %s=true, or remove the line", name, p.written(rsm+"encryption.enabled"))
		}
	}
}

func (p pluginParser) keyPairs() (active string, pairs map[string]KeyPairFiles) {
	pairs = map[string]KeyPairFiles{}
	for _, id := range p.get(keyPairsKey).List {
		file := func(kind string) string {
			return p.require(keyPairsKey+"."+id+"."+kind+".key.file", "each key pair needs both PEM files")
		}
		pairs[id] = KeyPairFiles{Public: file("public"), Private: file("private")}
	}
	active = p.get(rsm + "encryption.key.pair.id").Text
	if _, ok := pairs[active]; !ok || active == "" {
		p.refuse(rsm+"encryption.key.pair.id", " must be one of the IDs in %s, because encryption is enabled", p.written(keyPairsKey))
	}
	return active, pairs
}

func (p pluginParser) store() (s RemoteStore) {
	const backend = rsm + "storage.backend.class"
	if text := p.value(remoteURLKey).Text; text != "" {
		return p.storeFromURL(text)
	}
	s.Prefix = p.get(rsm + "key.prefix").Text
	blame := rsm + "key.prefix"
	switch class := p.get(backend).Text; class {
	case "":
		if p.set(p.written(backend)) {
			p.refuse(backend, " is empty; use %s, %s or %s", s3Backend, azureBackend, directoryBackend)
			break
		}
		p.fail(remoteEnableKey, "%s=true needs a store; set %s to %s, or set %s", remoteEnableKey, remoteURLKey, objectstore.Forms, p.written(backend))
	case directoryBackend:
		s.Directory = p.require(rsm+"storage.root", "the file system backend needs a directory")
	case s3Backend:
		s.S3, blame = p.s3(S3Store{Bucket: p.require(rsm+"storage.s3.bucket.name", "the S3 backend needs a bucket")}), rsm+"storage.s3.endpoint.url"
	case backendPackage + "gcs.GcsStorage":
		p.refuse(backend, ": the GCS backend is not supported; %s in %s. The existing objects remain readable", objectstore.GCSAdvice, remoteURLKey)
	case azureBackend:
		s.Azure = p.azure(objectstore.Azure{Container: p.require(rsm+"storage.azure.container.name", "the Azure backend needs a container")}, p.written(backend))
		return s
	default:
		p.refuse(backend, "=%s: kvorum cannot load Java classes; use %s, %s or %s", class, s3Backend, azureBackend, directoryBackend)
	}
	if err := s.Validate(); err != nil {
		p.refuse(blame, ": %w", err)
	}
	return s
}

// storeFromURL reads the short form. The plugin's configs may add to the URL, but must not specify a second location.
func (p pluginParser) storeFromURL(text string) RemoteStore {
	for _, name := range []string{"storage.backend.class", "storage.root", "storage.s3.bucket.name", "storage.azure.container.name", "key.prefix"} {
		if p.set(p.written(rsm + name)) {
			p.refuse(rsm+name, " conflicts with %s, which also specifies the location of the objects; remove one of them", remoteURLKey)
		}
	}
	s, err := ParseRemoteStoreURL(text)
	if s.Azure.Container != "" {
		s.Azure = p.azure(s.Azure, remoteURLKey)
	} else if s.S3.Bucket != "" {
		s.S3 = p.s3(s.S3)
		err = s.Validate()
	}
	if err != nil {
		p.fail(remoteURLKey, "%s: %w", remoteURLKey, err)
	}
	return s
}

// either returns a value that the URL or the named config can specify.
func (p pluginParser) either(fromURL, name, text string) string {
	if fromURL != "" && text != "" && text != fromURL {
		p.refuse(name, " differs from the value in %s; remove one of them", remoteURLKey)
	}
	return cmp.Or(fromURL, text)
}

// s3 adds the options of the S3 client to s.
func (p pluginParser) s3(s S3Store) S3Store {
	const s3, aws = rsm + "storage.s3.", rsm + "storage.aws."
	s.Region, s.Endpoint = p.either(s.Region, s3+"region", p.get(s3+"region").Text), p.either(s.Endpoint, s3+"endpoint.url", p.get(s3+"endpoint.url").Text)
	s.PathStyle = p.get(s3+"path.style.access.enabled").Bool || s.PathStyle
	s.PartSize, s.StorageClass = p.get(s3+"multipart.upload.part.size").Int, p.get(s3+"storage.class").Text
	s.CallTimeout, s.AttemptTimeout = milliseconds(p.get(s3+"api.call.timeout").Int), milliseconds(p.get(s3+"api.call.attempt.timeout").Int)
	s.SkipCertificateCheck = !p.get(aws + "certificate.check.enabled").Bool
	s.AccessKeyID, s.SecretAccessKey, s.SessionToken = p.get(aws+"access.key.id").Text, p.get(aws+"secret.access.key").Text, p.get(aws+"session.token").Text
	s.CredentialsFile = p.get(aws + "credentials.file").Text
	class := p.get(aws + "credentials.provider.class").Text
	source, known := credentialSources[strings.TrimPrefix(class, "software.amazon.awssdk.auth.credentials.")]
	switch s.Credentials = source; {
	case (s.AccessKeyID == "") != (s.SecretAccessKey == "") || s.SessionToken != "" && s.AccessKeyID == "":
		p.refuse(aws+"access.key.id", " and %s must be defined together", p.written(aws+"secret.access.key"))
	case s.AccessKeyID != "" && s.CredentialsFile != "":
		p.refuse(aws+"credentials.file", " conflicts with %s; remove one of them", p.written(aws+"access.key.id"))
	case class != "" && (s.AccessKeyID != "" || s.CredentialsFile != ""):
		p.refuse(aws+"credentials.provider.class", " conflicts with static credentials and with a credentials file; use only one source of credentials")
	case class != "" && !known:
		p.refuse(aws+"credentials.provider.class", "=%s: kvorum cannot load Java classes; remove the line, or use one of the AWS SDK's %s",
			class, strings.Join(slices.Sorted(maps.Keys(credentialSources)), ", "))
	}
	return s
}
