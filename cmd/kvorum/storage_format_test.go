package main

import (
	"os"
	"strings"
	"testing"
)

func TestFormatAcceptsSharedOptionsAndRejectsWhatCannotStart(t *testing.T) {
	const (
		broker  = "process.roles=broker node.id=7 listeners=PLAINTEXT://127.0.0.1:19092"
		raft    = "kvorum.raft.listener=127.0.0.1:19101 kvorum.raft.voters=1@127.0.0.1:19101,2@127.0.0.1:19102,3@127.0.0.1:19103"
		shared  = " -g -r 4.3 -f group.version=1 -S SCRAM-SHA-256=[name=a,password=b]"
		initial = "-I 1@127.0.0.1:19091:MvDxzVmcRsaTz33bUuRU6A,2@127.0.0.1:19092:07R5amHmR32VDA6jHkGbTA,3@127.0.0.1:19093:JEXY6aqzQY-32P5TStzaFg"
	)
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
		{"listener.security.protocol.map=CONTROLLER:SSL ssl.keystore.type=PEM ssl.keystore.location=missing.pem", "--standalone", false, "missing.pem"},
	} {
		file, dir := properties(t, strings.Fields(c.configs)...)
		r := kvorum(t, append([]string{"storage", "format", "-t", someCluster, "-c", file}, strings.Fields(c.options)...)...)
		if _, err := os.Stat(dir); (err == nil) != c.formats || (r.code == exitOK) != c.formats || !strings.Contains(r.stderr, c.message) {
			t.Errorf("%s with %s: %+v, directory: %v", c.options, c.configs, r, err)
		}
	}
}
