package main

import (
	"os"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

func TestFormatAcceptsSharedOptionsAndRejectsWhatCannotStart(t *testing.T) {
	const (
		broker   = "process.roles=broker node.id=7 listeners=PLAINTEXT://127.0.0.1:19092"
		raft     = "kvorum.raft.listener=127.0.0.1:19101 kvorum.raft.voters=1@127.0.0.1:19101,2@127.0.0.1:19102,3@127.0.0.1:19103"
		shared   = " -g -r 4.3 -f group.version=1 -S SCRAM-SHA-256=[name=a,password=b]"
		initial  = "-I 1@127.0.0.1:19091:MvDxzVmcRsaTz33bUuRU6A,2@127.0.0.1:19092:07R5amHmR32VDA6jHkGbTA,3@127.0.0.1:19093:JEXY6aqzQY-32P5TStzaFg"
		keys     = "listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT ssl.keystore.type=PEM ssl.keystore.location="
		raftKeys = " kvorum.raft.tls.certificate.file=missing.pem kvorum.raft.tls.key.file=missing.pem kvorum.raft.tls.ca.file=missing.pem"
		sasl     = broker + ",APPS://127.0.0.1:19094 listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,APPS:SASL_PLAINTEXT " +
			"sasl.enabled.mechanisms="
	)
	t.Setenv("KEYSTORE", "resolved-value")
	for _, c := range []struct {
		configs, options string
		formats          bool
		message          string
	}{
		{broker, initial + shared, true, "ignoring --initial-controllers, --release-version, --feature, --add-scram"},
		{raft, "-N" + shared, true, "ignoring --release-version"},
		{raft, initial + shared, true, ""},
		{"controller.quorum.voters=1@127.0.0.1:19091", "", true, ""},
		{raft + " controller.quorum.voters=1@127.0.0.1:19091,2@127.0.0.1:19092,3@127.0.0.1:19093", "", true, ""},
		{broker, "-r 9.9", false, "9.9"},
		{broker, "--standalone", false, "requires a controller"},
		{"", initial, false, "no Raft address for controller"},
		{raft, "--standalone --dry-run", false, "the initial quorum has only one"},
		{raft, strings.Replace(initial, "07R5amHmR32VDA6jHkGbTA", "MvDxzVmcRsaTz33bUuRU6A", 1), false, "duplicate"},
		{"", "-s -r 3.9 -f eligible.leader.replicas.version=1", false, "depends on metadata.version"},
		{keys + "missing.pem", "-s", true, "cannot start until"},
		{broker + " " + keys + "missing.pem ssl.truststore.location=missing.pem", "", true, "cannot start until"},
		{sasl + "OAUTHBEARER sasl.oauthbearer.expected.audience=a sasl.oauthbearer.expected.issuer=i sasl.oauthbearer.jwks.endpoint.url=file:///missing.json",
			"", true, "cannot start until"},
		{sasl + `GSSAPI sasl.kerberos.service.name=kafka listener.name.apps.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule\t` +
			`required\tuseKeyTab=true\tkeyTab="missing"\tprincipal="kafka/a@B";`, "", true, "cannot start until"},
		{raft + raftKeys, initial, true, "cannot start until"},
		{raft + raftKeys, strings.Replace(initial, "07R5amHmR32VDA6jHkGbTA", "MvDxzVmcRsaTz33bUuRU6A", 1), false, "duplicate"},
		{keys + "main.go", "-s", false, "main.go"},
		{keys + "${env:KEYSTORE} config.providers=env config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
			"-s", true, "cannot start until"},
	} {
		file, dir := clitest.ControllerConfig(t, strings.Fields(c.configs)...)
		r := kvorum(t, append([]string{"storage", "format", "-t", clitest.ClusterID, "-c", file}, strings.Fields(c.options)...)...)
		if _, err := os.Stat(dir); (err == nil) != c.formats || (r.code == exit.OK) != c.formats || !strings.Contains(r.stderr, c.message) ||
			strings.Contains(r.stderr, "resolved-value") {
			t.Errorf("%s with %s: %+v, directory: %v", c.options, c.configs, r, err)
		}
	}
}

func TestSecureFormatRejectsWhatCannotStart(t *testing.T) {
	t.Chdir(t.TempDir())
	runTLS(t, "init")
	runTLS(t, "issue", "--node", "1@127.0.0.1", "--broker", "2@127.0.0.1")
	clitest.WriteFile(t, "node-2/ca.pem", "truncated")
	for port, want := range map[string]string{"9091": "node 2 would fail to start", "0": "invalid --first-port", "65530": "invalid --first-port"} {
		r := kvorum(t, "storage", "format", "--secure", "node-1,node-2", "--first-port", port)
		if _, err := os.Stat("node-1/data"); err == nil || !strings.Contains(r.stderr, want) || strings.Contains(r.stderr, "warning") {
			t.Errorf("port %s: %+v, directory: %v", port, r, err)
		}
	}
}
