package kerberos

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// These tests cover the guards around gokrb5, and show why this package parses krb5.conf and credential caches itself.

func TestConfigReadsFilesThatGokrb5Cannot(t *testing.T) {
	const defaults, realms = "[libdefaults]\ndefault_realm = A\n", "[realms]\nA = {\nkdc = one:88\n}\n"
	libraryReads := func(text string) bool {
		defer func() { _ = recover() }()
		c, err := config.NewFromString(text)
		return err == nil && c.LibDefaults.DefaultRealm == "A" && c.Realms[0].Realm == "A"
	}
	if !libraryReads(defaults + realms) {
		t.Fatal("gokrb5 cannot read the plain file")
	}
	for name, text := range map[string]string{
		"fallback as a value": defaults + "dns_canonicalize_hostname = fallback\n" + realms,
		"nested block":        defaults + "[realms]\nA = {\nkdc = one:88\nauth_to_local_names = {\nanna = admin\n}\n}\n",
		"repeated section":    defaults + realms + "[realms]\nB = {\nkdc = two\n}\n",
		"repeated value":      defaults + "default_realm = B\n" + realms,
	} {
		if c := ParseConfig(text); c.DefaultRealm != "A" || !slices.Equal(c.KDCs("A"), []string{"one:88"}) {
			t.Errorf("%s: got %+v", name, c)
		}
		if libraryReads(text) {
			t.Errorf("%s: gokrb5 now reads this file; consider using its parser", name)
		}
	}
}

func TestCacheBoundsACountThatGokrb5Trusts(t *testing.T) {
	const count = 1 << 18
	file := cacheFile(Name{[]string{"a"}, realm}, 18, Name{TGSName(realm), realm})
	binary.BigEndian.PutUint32(file[bytes.Index(file, []byte{127, 0, 0, 1})-10:], count) // the number of addresses
	allocated := func(parse func()) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		parse()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	var err error
	if n := allocated(func() { _, err = ParseCache(file) }); n > count || !errors.Is(err, errTruncatedCache) {
		t.Errorf("allocated %d bytes and returned %v", n, err)
	}
	if n := allocated(func() { decode(new(credentials.CCache), file) }); n < 16*count {
		t.Errorf("gokrb5 allocated only %d bytes; consider using its parser", n)
	}
}

func TestCorruptKeytabIsAnErrorWithoutKeys(t *testing.T) {
	file := must(newGokrb5Peer(t, 18, time.Hour).keytab.Marshal())
	for name, at := range map[string]int{"hole length": 2, "entry length": 4, "component count": 7, "key length": len(file) - 4 - 32 - 1} {
		corrupt := bytes.Clone(file)
		corrupt[at] = 0xf0
		if keys, err := ParseKeytab(corrupt); err == nil || err.Error() != "truncated keytab" {
			t.Errorf("corrupt %s: got %s, %q", name, keys, err)
		}
	}
}

func TestKeytabAllowsHolesPaddingAndNoEntries(t *testing.T) {
	file := must(newGokrb5Peer(t, 18, time.Hour).keytab.Marshal())
	for want, file := range map[int][]byte{0: file[:2], 2: slices.Concat(file[:2], []byte{255, 255, 255, 254, 0, 0}, file[2:], make([]byte, 9))} {
		if keys, err := ParseKeytab(file); err != nil || len(keys) != want {
			t.Errorf("got %s, %v, want %d entries", keys, err, want)
		}
	}
}

func TestAcceptIgnoresPlaintextAppendedToTicket(t *testing.T) {
	o := newGokrb5Peer(t, 18, time.Hour)
	o.must(o.ticket.DecryptEncPart(o.keytab, nil))
	admin := types.NewPrincipalName(1, "admin")
	o.ticket.DecryptedEncPart.CName = admin
	_, _, err := o.acceptor("kafka/broker1").Accept(o.login(48, func(a *types.Authenticator) { a.CName = admin }), time.Now())
	if err == nil || !strings.Contains(err.Error(), "the ticket belongs to orders@") {
		t.Errorf("got %v", err)
	}
}

func TestAcceptValidatesDecryptedTicket(t *testing.T) {
	key, now, client := must(NewKey(20, make([]byte, 32))), time.Now().UTC(), Name{[]string{"jürgen"}, "KÖLN"}
	acceptor := &Acceptor{Keys: Keytab{{EType: 20, Key: key}}, Random: rand.Reader}
	for name, c := range map[string]struct {
		change func(*messages.EncTicketPart)
		want   string
	}{
		"non-ASCII principal": {func(*messages.EncTicketPart) {}, ""},
		"invalid flag":        {func(p *messages.EncTicketPart) { p.Flags = flagSet(flags.Invalid) }, "is not valid until"},
		"postdated":           {func(p *messages.EncTicketPart) { p.StartTime = now.Add(time.Hour) }, "is not valid until"},
		"no flags":            {func(p *messages.EncTicketPart) { p.Flags.Bytes = nil }, "malformed"},
		"no name":             {func(p *messages.EncTicketPart) { p.CName.NameString = nil }, "malformed"},
		"RC4 session key":     {func(p *messages.EncTicketPart) { p.Key.KeyType = 23 }, "non-AES"},
	} {
		part := messages.EncTicketPart{
			Flags: flagSet(), Key: key.wire(), CRealm: client.Realm, CName: types.PrincipalName{NameString: client.Parts}, AuthTime: now, EndTime: now,
		}
		c.change(&part)
		given := messages.Ticket{TktVNO: 5, EncPart: key.seal(keyusage.KDC_REP_TICKET, encode(asnAppTag.EncTicketPart, part), rand.Reader)}
		token, _ := (&Ticket{Client: client, key: key, text: must(given.Marshal())}).Open(now, rand.Reader)
		if _, _, err := acceptor.Accept(token, now); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// FuzzReplies covers the messages that a KDC or a service sends. No input is valid, because the seeds use another key.
func FuzzReplies(f *testing.F) {
	key, other := must(NewKey(17, make([]byte, 16))), must(NewKey(17, []byte("0123456789abcdef")))
	client, sealed := Name{[]string{"a"}, realm}, other.seal(1, nil, rand.Reader)
	reply := messages.ASRep{KDCRepFields: messages.KDCRepFields{PVNO: 5, MsgType: 11, CName: types.NewPrincipalName(1, "a"), EncPart: sealed}}
	f.Add(must(reply.Marshal()))
	f.Add(framed(apRepTokenID, encode(asnAppTag.APREP, messages.APRep{PVNO: 5, MsgType: 15, EncPart: sealed})))
	f.Add(framed(errorTokenID, encode(asnAppTag.KRBError, messages.NewKRBError(reply.CName, realm, 60, "text"))))
	f.Add((&Context{key: other, accepted: true}).Sign(nil))
	request := key.RequestTGT(client, time.Now(), rand.Reader)
	_, pending := (&Ticket{Client: client, key: key}).Open(time.Now(), rand.Reader)
	f.Fuzz(func(t *testing.T, message []byte) {
		_, kdcErr := request.ParseReply(message)
		_, serviceErr := pending.Confirm(message)
		_, wrapErr := (&Context{key: key}).Check(message)
		if kdcErr == nil || serviceErr == nil || wrapErr == nil {
			t.Errorf("an invalid message was accepted: %v, %v, %v", kdcErr, serviceErr, wrapErr)
		}
	})
}
