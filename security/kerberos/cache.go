package kerberos

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/crypto/cryptobyte"
)

// ParseCache parses a credential cache file, as written by kinit, and returns its TGT. Errors never contain key material.
//
// gokrb5's parser allocates up to 64 GiB for a corrupt count, and a guard against that would have to parse the whole file.
func ParseCache(file []byte) (*Ticket, error) {
	s := cryptobyte.String(file)
	var format uint16
	var head cryptobyte.String
	if !s.ReadUint16(&format) || format != 0x0503 && format != 0x0504 || format == 0x0504 && !s.ReadUint16LengthPrefixed(&head) {
		return nil, errors.New("not a Kerberos credential cache")
	}
	var client Name
	if !cachedName(&s, &client) {
		return nil, errTruncatedCache
	}
	for !s.Empty() {
		t, ok := cachedTicket(&s, format == 0x0503)
		if !ok {
			return nil, errTruncatedCache
		}
		if t.TGTRealm() != client.Realm {
			continue
		}
		if t.key.value == nil {
			return nil, fmt.Errorf("TGT for %s has a session key of type %s, but only AES is supported", client, t.key.etype)
		}
		return t, nil
	}
	return nil, fmt.Errorf("no TGT found for %s; run kinit", client)
}

var errTruncatedCache = errors.New("truncated Kerberos credential cache")

// cachedTicket reads one credential. If twice is true, the encryption type is stored twice, as in version 3 of the format.
func cachedTicket(s *cryptobyte.String, twice bool) (*Ticket, bool) {
	t := &Ticket{}
	var etype uint16
	var value, ticket, second []byte
	var ends uint32
	if !cachedName(s, &t.Client) || !cachedName(s, &t.Service) || !s.ReadUint16(&etype) || twice && !s.ReadUint16(&etype) ||
		!counted(s, &value) {
		return nil, false
	}
	const before, after = 4 + 4, 4 + 1 + 4 // authtime and starttime; renew_till, is_skey and flags
	if !s.Skip(before) || !s.ReadUint32(&ends) || !s.Skip(after) || !cachedList(s) || !cachedList(s) ||
		!counted(s, &ticket) || !counted(s, &second) {
		return nil, false
	}
	var err error
	if t.key, err = NewKey(EType(etype), value); err != nil {
		t.key = Key{etype: EType(etype)}
	}
	t.Expires, t.text = time.Unix(int64(ends), 0), ticket
	return t, true
}

// cachedList skips a list of addresses or authorization data. Each element has a type and a byte string.
func cachedList(s *cryptobyte.String) bool {
	var count uint32
	if !s.ReadUint32(&count) {
		return false
	}
	for range count {
		var text []byte
		if !s.Skip(2) || !counted(s, &text) {
			return false
		}
	}
	return true
}

func cachedName(s *cryptobyte.String, out *Name) bool {
	var count uint32
	var text []byte
	if !s.Skip(4) || !s.ReadUint32(&count) || !counted(s, &text) {
		return false
	}
	out.Realm = string(text)
	for range count {
		if !counted(s, &text) {
			return false
		}
		out.Parts = append(out.Parts, string(text))
	}
	return true
}

// counted reads a length-prefixed byte string.
func counted(s *cryptobyte.String, out *[]byte) bool {
	var length uint32
	return s.ReadUint32(&length) && s.ReadBytes(out, int(length))
}
