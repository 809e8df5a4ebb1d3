package config

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/config/objectstore"
)

const pluginProperties = `remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=` + aivenPluginClass + `
rlmm.config.remote.log.metadata.topic.num.partitions=5
rlmm.config.remote.log.metadata.common.client.sasl.jaas.config=hunter2
rsm.config.chunk.size=262144
rsm.config.key.prefix=c1-
rsm.config.compression.enabled=true
rsm.config.custom.metadata.fields.include=REMOTE_SIZE,OBJECT_KEY
rsm.config.encryption.enabled=true
rsm.config.encryption.key.pair.id=k1
rsm.config.encryption.key.pairs=k1
rsm.config.encryption.key.pairs.k1.public.key.file=/public
rsm.config.encryption.key.pairs.k1.private.key.file=/private
rsm.config.storage.backend.class=` + s3Backend + `
rsm.config.storage.s3.bucket.name=bucket
rsm.config.storage.s3.region=eu-west-1
rsm.config.storage.aws.access.key.id=id
rsm.config.storage.aws.secret.access.key=hunter2
rsm.config.fetch.chunk.cache.size=-1
`

func TestPluginProperties(t *testing.T) {
	window := QuotaWindow{Samples: 11, Length: time.Second}
	want := RemoteStorage{
		Enabled: true, ChunkSize: 262144, Compress: true, CustomFields: CustomFields{Size: true, Key: true}, MaxCustomBytes: 128,
		Store:     RemoteStore{Prefix: "c1-", S3: S3Store{Bucket: "bucket", Region: "eu-west-1", PartSize: 25 << 20, AccessKeyID: "id", SecretAccessKey: "hunter2"}},
		KeyPairID: "k1", KeyPairs: map[string]KeyPairFiles{"k1": {"/public", "/private"}}, Metadata: RemoteMetadata{Partitions: 5, RetentionMs: -1},
		TaskInterval: 30 * time.Second, CacheBytes: 256 << 20, ReadAheadBytes: 32 << 20, MaxPendingReads: 100, CopyQuota: window, FetchQuota: window,
	}
	renamed := strings.NewReplacer(rsm, "tier.", rlmm, "tier.meta.").Replace(pluginProperties) +
		"remote.log.storage.manager.impl.prefix=tier.\nremote.log.metadata.manager.impl.prefix=tier.meta.\n"
	for _, text := range []string{pluginProperties, renamed} {
		n := mustNode(t, both+text)
		if !reflect.DeepEqual(n.Broker.Remote, want) || len(n.WithoutEffect) != 2 {
			t.Errorf("got %+v, with the ignored configs %v", n.Broker.Remote, n.WithoutEffect)
		}
		for _, e := range (Layers{Static: n.Static}).DescribeBroker() {
			if n.Static[e.Name] == "hunter2" && (e.Value != nil || e.Synonyms[0].Value != nil || !IsSecret(e.Name)) {
				t.Errorf("%s is not treated as a secret", e.Name)
			}
		}
	}
}

func TestPluginConfigsFromEnvironmentAndProviders(t *testing.T) {
	e, err := ReadEnvironment([]string{"KAFKA_RSM_CONFIG_STORAGE_AWS_SECRET_ACCESS_KEY=${env:SECRET}", "KAFKA_RSM_CONFIG_STORAGE_AWS_ACCESS_KEY_ID=id"})
	if err != nil {
		t.Fatal(err)
	}
	file, _ := Parse(both + remoteURLKey + "=s3://b/c\nconfig.providers=env\nconfig.providers.env.class=" + EnvironmentProvider + "\n")
	n, err := LoadNode(append(file, e.Properties...), Sources{Providers: func(string, map[string]string) (Provider, error) {
		return func(_, _ string) (string, error) { return "hunter2", nil }, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	if r := n.Broker.Remote; r.Store.S3.SecretAccessKey != "hunter2" || r.Store.Prefix != "c/" || r.ChunkSize != 4<<20 {
		t.Errorf("got %#v", r)
	}
}

func TestRemoteStorageRoles(t *testing.T) {
	const url = remoteURLKey + "=file:///remote\n"
	for text, enabled := range map[string]bool{
		one: false, one + remoteEnableKey + "=true\n": true, one + url: true, both + url: true, both + url + remoteEnableKey + "=false\n": false,
	} {
		n := mustNode(t, text)
		err := ValidateTopic(map[string]string{"remote.storage.enable": "true"}, Layers{Static: n.Static})
		if (err == nil) != enabled || n.Broker != nil && (n.Broker.Remote.Enabled != enabled || slices.Contains(n.WithoutEffect, remoteURLKey) == enabled) {
			t.Errorf("%s: got %v, with the ignored configs %v", text, err, n.WithoutEffect)
		}
	}
}

func TestUnsupportedPluginConfigsAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		"remote.log.storage.manager.class.name=a.B":                                "cannot load Java classes",
		"remote.log.metadata.manager.class.name=a.B":                               "cannot load Java classes",
		rsm + "storage.backend.class=" + backendPackage + "azure.AzureBlobStorage": "azure.container.name is not set",
		rsm + "storage.backend.class=" + backendPackage + "gcs.GcsStorage":         "HMAC key",
		rsm + "storage.backend.class=" + directoryBackend:                          "storage.root is not set",
		rsm + "segment.format=iceberg":                                             "only the kafka format",
		rsm + "chunk.size=0":                                                       "must be at least 1",
		rsm + "chunk.size=268435457":                                               "must be no more than 268435456",
		rsm + "encryption.key.pair.id=k2":                                          "must be one of the IDs",
		rsm + "encryption.key.pairs=k1,k2":                                         "k2.public.key.file is not set",
		rsm + "storage.aws.access.key.id=":                                         "must be defined together",
		rsm + "storage.aws.credentials.file=/a":                                    "conflicts with",
		rsm + "storage.s3.endpoint.url=http://id:hunter2@host":                     "invalid endpoint",
		remoteURLKey + "=s3://other":                                               "conflicts with " + remoteURLKey,
	} {
		name, value, _ := strings.Cut(line, "=")
		_, err := parseNode(t, replace(both+pluginProperties, name, value))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v", line, err)
		}
	}
}

func TestMisspelledEncryptionConfigIsRejected(t *testing.T) {
	const misspelled = rsm + "encryption.enable=true\n"
	if _, err := parseNode(t, both+remoteURLKey+"=file:///remote\n"+misspelled); err == nil || !strings.Contains(err.Error(), "would not be encrypted") {
		t.Errorf("got %v", err)
	}
	mustNode(t, both+misspelled) // Without tiered storage, the plugin's configs are not validated.
}

func TestRemoteTuning(t *testing.T) {
	if got := RemoteTuningOf(Layers{}.Running()); got.FollowerFromLastTiered || got.CopyBytesPerSecond != 0 {
		t.Errorf("got the defaults %+v", got)
	}
	if !RemoteTuningOf(Layers{Cluster: map[string]string{lastTieredKey: "true"}}.Running()).FollowerFromLastTiered {
		t.Errorf("%s=true has no effect", lastTieredKey)
	}
	if err := ValidateRunning(Layers{}, Layers{Cluster: map[string]string{"remote.log.reader.threads": "21"}}); err == nil {
		t.Error("a thread pool can more than double")
	}
}

func TestCopyLagMustNotExceedLocalRetention(t *testing.T) {
	topic := map[string]string{"remote.storage.enable": "true", "retention.ms": "5", "remote.copy.lag.ms": "6", "remote.copy.lag.bytes": "6"}
	const want = "Invalid value 6 for configuration remote.copy.lag.ms: Value must not exceed local.retention.ms (effective value: 5)"
	if err := ValidateTopic(topic, Layers{Static: map[string]string{remoteEnableKey: "true"}}); err == nil || err.Error() != want {
		t.Errorf("got %v", err)
	}
}

func TestDefaultCopyLagMustNotExceedLocalRetention(t *testing.T) {
	type configs = map[string]string
	excessive := configs{"log.remote.copy.lag.ms": "9", "log.retention.ms": "5"}
	for _, c := range []struct {
		now, next configs
		want      string
	}{
		{nil, excessive, "Invalid value 9 for configuration log.remote.copy.lag.ms: Value must not exceed log.local.retention.ms (effective value: 5)"},
		{nil, configs{"log.remote.copy.lag.ms": "604800001"}, "(effective value: 604800000)"},
		{nil, configs{"log.remote.copy.lag.bytes": "6", "log.local.retention.bytes": "5"}, "must not exceed log.local.retention.bytes (effective value: 5)"},
		{nil, configs{"log.remote.copy.lag.ms": "5", "log.local.retention.ms": "5", "log.remote.copy.lag.bytes": "6"}, ""},
		{nil, configs{"log.remote.copy.lag.ms": "604800001", "log.retention.ms": "-1"}, ""},
		{excessive, configs{"log.remote.copy.lag.ms": "9", "log.retention.ms": "5", "log.roll.ms": "9000"}, ""},
	} {
		err := ValidateRunning(Layers{Cluster: c.now}, Layers{Cluster: c.next})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got %v, want %q", c.next, err, c.want)
		}
	}
	if _, ignored := NewLayers(nil, configs{"log.retention.ms": "5"}, configs{"log.remote.copy.lag.ms": "9"}); len(ignored) > 0 {
		t.Errorf("the stored retention is ignored: %q", ignored)
	}
}

func TestAnyNegativeRetentionSizeAllowsLocalRetention(t *testing.T) {
	topic := map[string]string{"remote.storage.enable": "true", "retention.bytes": "-2", "local.retention.bytes": "6"}
	if err := ValidateTopic(topic, Layers{Static: map[string]string{remoteEnableKey: "true"}}); err != nil {
		t.Error(err)
	}
}

func TestAzureConfigs(t *testing.T) {
	for _, location := range []string{
		remoteURLKey + "=azblob://box", remoteEnableKey + "=true\n" + rsm + "storage.backend.class=" + azureBackend + " container.name=box",
	} {
		file := func(lines string) string {
			return both + strings.ReplaceAll(location+" "+lines, " ", "\n"+rsm+"storage.azure.") + "\n"
		}
		for lines, want := range map[string]objectstore.Azure{
			"account.name=acc":                                                      {Account: "acc"},
			"account.name=acc account.key=a2V5":                                     {Account: "acc", AccountKey: "a2V5"},
			"endpoint.url=https://h/ sas.token=?sig=s":                              {Endpoint: "https://h", SASToken: "?sig=s"},
			"connection.string=BlobEndpoint=https://h;SharedAccessSignature=sig=s;": {Endpoint: "https://h", SASToken: "sig=s"},
			"connection.string=accountName=acc;AccountKey=aw==;EndpointSuffix=test": {Account: "acc", AccountKey: "aw==", Endpoint: "https://acc.blob.test"},
		} {
			want.Container, want.BlockSize = "box", 25<<20
			if got := mustNode(t, file(lines)).Broker.Remote.Store.Azure; got != want {
				t.Errorf("%s: got %#v", lines, got)
			}
		}
		for lines, want := range map[string]string{
			"sas.token=sig=hunter2": "account is not set", "account.name=acc account.key=hunter2": "base64", "account.name=acc account.key=": "is empty",
			"account.name=acc sas.token=https://h/box?sv=1&sig=hunter2": "invalid SAS token", "connection.string=hunter2": "NAME=VALUE",
			"account.name=acc connection.string=AccountName=acc;AccountKey=hunter2=": "conflicts with",
		} {
			if _, err := parseNode(t, file(lines)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v", lines, err)
			}
		}
	}
}

func TestPluginConfigsAreNotDynamic(t *testing.T) {
	for _, k := range pluginIndex {
		stored := map[string]string{k.Name: "hunter2"}
		for _, next := range []Layers{{Broker: stored}, {Cluster: stored}} {
			if err := ValidateRunning(Layers{}, next); err == nil || !strings.Contains(err.Error(), "restart") || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v", k.Name, err)
			}
			if ValidateRunning(next, next) != nil || ValidateRunning(next, Layers{}) != nil || len(next.WithoutEffect()) != 1 {
				t.Errorf("a stored %s blocks updates, or is reported as applied", k.Name)
			}
		}
		if k.Type == Password && !IsSecret(k.Name) {
			t.Errorf("%s is not redacted", k.Name)
		}
	}
	for name, ignored := range map[string]bool{
		"log.retention.msec": true, "listener.name.a.log.retention.ms": true, "log.retention.ms": false, "listener.name.a.max.connections": false,
	} {
		if got := (Layers{Broker: map[string]string{name: "5"}}).WithoutEffect(); (got != nil) != ignored {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
