package main

import (
	"strings"
	"testing"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/internal/testkit/testaws"
	"kvorum/internal/testkit/testwait"
)

// mskProperties holds the client properties of MSK's documentation, for each mechanism.
var mskProperties = map[string]string{
	"iam": `sasl.mechanism=AWS_MSK_IAM
sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required awsRoleArn="arn:aws:iam::123456789012:role/reader";
sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler`,
	"bearer": `sasl.mechanism=OAUTHBEARER
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler
sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler`,
}

func TestMSKWithIAMAuthentication(t *testing.T) {
	aws := testaws.Isolate(t)
	msk := aws.ListenMSK()
	msk.Forward(kvorumtest.Start(t,
		kvorumtest.Property("listeners", "IAM://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
		kvorumtest.Property("advertised.listeners", "IAM://"+msk.Address+",PLAINTEXT://127.0.0.1:0"),
		kvorumtest.Property("listener.security.protocol.map", "IAM:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT")))
	old, next := site{t, msk.Address}, site{t, kvorumtest.Start(t, kvorumtest.Property("kvorum.mirror.aws.hosts", "127.0.0.1"))}
	files, unlisted := map[string]string{}, strings.Replace(msk.Address, "127.0.0.1", "localhost", 1)
	for name, text := range mskProperties {
		files[name] = aws.Write(name, "security.protocol=SASL_SSL\nssl.truststore.location="+msk.Truststore+"\n"+text)
		next.expect(exit.Failure, "mirror create m --topics .* --source "+unlisted+" --source-config "+files[name], "kvorum.mirror.aws.hosts")
	}
	if requests := aws.Requests(); requests != "" {
		t.Errorf("the broker looked for credentials for a host that is not listed:\n%s", requests)
	}

	for name, file := range files {
		// These commands use kafka-go, kvorum's own client and franz-go.
		old.expect(exit.OK, "topic create "+name+" --command-config "+file)
		old.expect(exit.OK, "mirror list --command-config "+file, "no mirrors found")
		old.expect(exit.OK, "group list --command-config "+file)
		r := next.run("mirror create " + name + " --topics " + name + " --source " + msk.Address + " --source-config " + file)
		if r.code != exit.OK || strings.Contains(r.stderr, "do not support") {
			t.Fatalf("%+v", r)
		}
	}

	// A mirror reauthenticates before its session expires, and reconnects if the source rejects that.
	old.expect(exit.OK, "topic create expiring --command-config "+files["iam"])
	msk.SessionMillis.Store(2000)
	files["expiring"] = files["iam"]
	next.await(exit.OK, "mirror create expiring --topics expiring --source "+msk.Address+" --source-config "+files["iam"])
	for _, reject := range []bool{false, true} {
		msk.RejectReauthentication.Store(reject)
		before := msk.Reauthentications.Load()
		testwait.Until(t, "a reauthentication", func() bool { return msk.Reauthentications.Load() > before })
	}
	msk.SessionMillis.Store(0)
	for name, file := range files {
		if r := kvorumReads(t, "a\nb\n", "topic", "produce", name, "-b", msk.Address, "--command-config", file); r.code != exit.OK {
			t.Fatalf("%+v", r)
		}
		old.expect(exit.OK, "topic consume "+name+" -o :end -f %v --command-config "+file, "ab")
		source := " --source " + msk.Address + " --source-config " + file
		next.await(exit.OK, "mirror verify "+name+source, "2 records are identical")
		next.expect(exit.Failure, "mirror promote "+name+source+" --deny-writes", "kafka-cluster:WriteData")
		next.expect(exit.OK, "mirror promote "+name+source, "1 topic is writable")
	}
	next.expect(exit.OK, "mirror verify iam --source-config "+files["iam"])
	next.expect(exit.Failure, "mirror verify bearer --source-config "+files["bearer"], "add --source")

	list := "topic list -X sasl.mechanism=AWS_MSK_IAM"
	old.expect(exit.Failure, list, "requires TLS")
	list += " -X tls.ca=" + msk.Truststore
	old.expect(exit.OK, list, "bearer")
	aws.Write("credentials", "[default]\naws_access_key_id=k\naws_secret_access_key=wrong\n")
	old.expect(exit.Failure, list, "Access denied")
	t.Setenv("AWS_PROFILE", "missing")
	old.expect(exit.Failure, list, "cannot sign the IAM authentication request", "missing")
}
