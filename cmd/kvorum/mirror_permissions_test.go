package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// startRestrictedSite starts a cluster in which the users operator and mirror have the ACLs that the manual of release 0.9.0 listed.
func startRestrictedSite(t *testing.T, asRoot string) site {
	s := site{t, kvorumtest.Start(t, withAuthorizer, kvorumtest.Property("super.users", "User:root;User:ANONYMOUS"),
		kvorumtest.Property("listeners", "CLIENTS://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
		kvorumtest.Property("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
		kvorumtest.Property("sasl.enabled.mechanisms", "PLAIN"), kvorumtest.Property("log.initial.task.delay.ms", "3600000"),
		kvorumtest.Property("listener.name.clients.plain.sasl.jaas.config",
			`PlainLoginModule required user_root="top-secret" user_operator="top-secret" user_mirror="top-secret";`))}
	for _, acl := range []string{
		"operator --operation alter cluster", "operator --operation describe topic:*", "operator --operation read group:*",
		"mirror --operation read topic:*", "mirror --operation describe-configs topic:*", "mirror --operation describe group:*",
	} {
		s.expect(exit.OK, "acl create --allow User:"+acl+asRoot)
	}
	return s
}

func plainCredentials(t *testing.T, user string) string {
	path := filepath.Join(t.TempDir(), user)
	text := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
		`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="` + user + `" password="top-secret";`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestMirrorCutoversWithTheACLsOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	operator, reader := plainCredentials(t, "operator"), plainCredentials(t, "mirror")
	asRoot, asOperator := " --command-config "+plainCredentials(t, "root"), " --command-config "+operator
	east, west := startRestrictedSite(t, asRoot), startRestrictedSite(t, asRoot)
	east.expect(exit.OK, "topic create users -c cleanup.policy=compact"+asRoot)
	east.expect(exit.OK, "topic create events"+asRoot)
	client, err := kgo.NewClient(kgo.SeedBrokers(east.address), kgo.SASL(plain.Auth{User: "root", Pass: "top-secret"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	write := func(topic string, age time.Duration) {
		r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-age)}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write("users", 0)
	write("events", 30*24*time.Hour)
	write("events", 0)
	east.expect(exit.OK, "group reset-offsets classic --topic events:0 --to-offset 2 --execute"+asRoot)
	west.expect(exit.OK, "mirror create dr --topics .* --source "+east.address+" --source-config "+reader+asOperator)
	west.await(exit.OK, "mirror promote dr --dry-run"+asOperator)

	// Only the configs of a group that is not classic matter.
	if _, err := client.Request(t.Context(), shareStart("workers", "events", 2)); err != nil {
		t.Fatal(err)
	}
	hints := []string{"DESCRIBE_CONFIGS on the group", "--allow-active-groups"}
	west.await(exit.Unhealthy, "mirror promote dr --dry-run"+asOperator, hints...)
	west.expect(exit.OK, "mirror promote dr --allow-active-groups"+asOperator)
	west.expect(exit.OK, "mirror verify dr --source-config "+reader+asRoot)
	east.expect(exit.OK, "acl create --deny User:mirror --operation describe group:classic"+asRoot)
	west.expect(exit.Failure, "mirror verify dr --source-config "+reader+asRoot, `"classic", which requires DESCRIBE`, "--topics")

	// Neither an expired record nor a compacted log without diverged records requires READ.
	reverse := "mirror reverse dr --yes --source-config " + operator + " --reverse-config " + reader + asOperator
	east.expect(exit.OK, "topic trim events --offset 1 --yes"+asRoot)
	if out := west.expect(exit.OK, reverse+" --dry-run", "cannot detect compaction"); strings.Contains(out, "COPIED AGAIN") {
		t.Errorf("intact logs are copied again:\n%s", out)
	}
	write("users", 0)
	west.expect(exit.Failure, reverse, "users-0", "READ on the topic", "--recopy-unreadable")
	west.expect(exit.Failure, reverse+" --recopy-unreadable", "grant DESCRIBE_CONFIGS")
	east.expect(exit.OK, "acl create --allow User:operator --operation describe-configs topic:users"+asRoot)
	east.expect(exit.OK, "acl create --allow User:operator --operation read topic:events"+asRoot) // A truncation changes the offsets of its groups.

	// The plan cannot see this config, but the reverse mirror reports it, so the expired record is copied again too.
	west.expect(exit.OK, "topic config set events retention.ms=-1"+asRoot)
	west.expect(exit.Unhealthy, reverse+" --recopy-unreadable", append(hints, "copy again 2 partitions")...)
	west.expect(exit.OK, reverse+" --allow-active-groups", "dr: reversed")
	east.await(exit.OK, "mirror verify dr --topics users,events --source-config "+reader+asRoot, "3 records are identical")
}
