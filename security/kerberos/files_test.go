package kerberos

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/credentials"
)

// cacheFile builds a credential cache as kinit does. The first credential has an address and authorization data.
func cacheFile(client Name, etype EType, services ...Name) []byte {
	out := []byte{5, 4, 0, 12, 0, 1, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0}
	number := func(n int) { out = binary.BigEndian.AppendUint32(out, uint32(n)) }
	short := func(n int) { out = binary.BigEndian.AppendUint16(out, uint16(n)) }
	text := func(t string) { number(len(t)); out = append(out, t...) }
	name := func(n Name) {
		number(1)
		number(len(n.Parts))
		text(n.Realm)
		for _, part := range n.Parts {
			text(part)
		}
	}
	name(client)
	for i, service := range services {
		name(client)
		name(service)
		short(int(etype))
		text(strings.Repeat("k", 32))
		for _, at := range []int{1000, 1000, 2000, 3000} {
			number(at)
		}
		out = append(out, 0)
		number(0)
		for range 2 { // addresses and authorization data
			if i > 0 {
				number(0)
				continue
			}
			number(1)
			short(2)
			text("\x7f\x00\x00\x01")
		}
		text("for " + service.String())
		text("")
	}
	return out
}

func TestCache(t *testing.T) {
	client := Name{[]string{"orders"}, realm}
	elsewhere, grants := Name{TGSName("OTHER"), realm}, Name{TGSName(realm), realm}
	file := cacheFile(client, 18, elsewhere, Name{[]string{"krb5_ccache_conf_data", "pa_type"}, "X-CACHECONF:"}, grants)
	var other credentials.CCache
	if err := other.Unmarshal(file); err != nil || len(other.Credentials) != 3 ||
		other.Credentials[2].Server.PrincipalName.PrincipalNameString() != "krbtgt/"+realm {
		t.Fatalf("gokrb5 cannot parse the test's credential cache: %v", err)
	}
	got, err := ParseCache(file)
	if err != nil || !got.Client.Equal(client) || !got.Service.Equal(grants) || !got.Expires.Equal(time.Unix(2000, 0)) ||
		string(got.text) != "for "+grants.String() {
		t.Errorf("got ticket %+v, %v", got, err)
	}
	for want, file := range map[string][]byte{
		"no TGT found for orders@TEST.REALM; run kinit":    cacheFile(client, 18, elsewhere),
		"has a session key of type arcfour-hmac, but only": cacheFile(client, 23, grants),
		"truncated Kerberos credential cache":              file[:len(file)-1],
		"not a Kerberos credential cache":                  []byte("secret"),
	} {
		if _, err := ParseCache(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
}

func TestConfig(t *testing.T) {
	c := ParseConfig(`
# of a distribution
[libdefaults]
	default_realm = EXAMPLE.COM
	dns_lookup_kdc = "false"
	default_realm = SECOND

[realms]
EXAMPLE.COM = {
	auth_to_local_names = {
		kdc = nobody
	}
	kdc = kdc1.example.com
	kdc = kdc2.example.com:8888
	admin_server = kdc1.example.com
}
 OTHER = {
	kdc = 10.0.0.1
 }
[domain_realm]
	.example.com = EXAMPLE.COM
	Example.com = EXAMPLE.COM
	odd.example.com = OTHER
; the end`)
	if c.DefaultRealm != "EXAMPLE.COM" || !c.NoDNS || !slices.Equal(c.KDCs("EXAMPLE.COM"), []string{"kdc1.example.com", "kdc2.example.com:8888"}) ||
		!slices.Equal(c.KDCs("OTHER"), []string{"10.0.0.1"}) || c.KDCs("NONE") != nil {
		t.Errorf("unexpected config %+v", c)
	}
	for host, want := range map[string]string{
		"broker1.example.com": "EXAMPLE.COM", "a.b.EXAMPLE.com": "EXAMPLE.COM", "example.com": "EXAMPLE.COM", "odd.example.com": "OTHER",
		"example.org": "", "com": "", "": "",
	} {
		if got := c.RealmOf(host); got != want {
			t.Errorf("%s: got realm %q, want %q", host, got, want)
		}
	}
}

func TestNames(t *testing.T) {
	for text, want := range map[string]string{
		"kafka/broker1@A": "kafka/broker1@A", "orders": "orders@DEFAULT", "kafka/": "", "": "", "a@": "",
	} {
		got, err := ParseName(text, "DEFAULT")
		if (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("%q: got %s (%v), want %q", text, got, err, want)
		}
	}
}

func FuzzFiles(f *testing.F) {
	f.Add(cacheFile(Name{[]string{"a"}, realm}, 18, Name{TGSName(realm), realm}))
	f.Add([]byte{5, 2, 0, 0, 0, 2, 0, 0, 255, 255, 255, 254, 0, 0})
	f.Fuzz(func(t *testing.T, file []byte) {
		_, _ = ParseCache(file)
		_, _ = ParseKeytab(file)
		ParseConfig(string(file)).RealmOf(string(file))
	})
}
