package controller

import (
	"bytes"
	"crypto/subtle"
	"encoding/json"
	"maps"
	"slices"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/zkmode"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// RestoreUser, a kvorum extension, recreates a user from the SCRAM credentials that a cluster stored. An existing user keeps the current credentials.
// A request without a subject only compares credentials (protocol.CredentialComparison).
func RestoreUser(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	var comparison protocol.CredentialComparison
	if req.Subject == "" && req.Decode(&comparison) == nil {
		res.Document, _ = json.Marshal(changedUsers(in.Image, comparison)) // A list of strings always encodes.
		return Decision{}, res
	}
	var credentials []protocol.RestoredCredential
	if err := req.Decode(&credentials); err != nil || len(credentials) == 0 {
		res.ErrorCode, res.ErrorMessage = report(errcode.New(errcode.InvalidRequest, "the request has no credentials"))
		return Decision{}, res
	}
	d, seen := Decision{Atomic: true}, map[int8]bool{}
	for i := range credentials {
		c := &credentials[i]
		err := checkRestoredUser(in.Image, req.Subject, c)
		if err == nil {
			err = in.untilFinalized(errcode.UnacceptableCredential, "store this credential", zkmode.CheckCredential(req.Subject, c.Salt))
		}
		if err == nil && seen[c.Mechanism] {
			err = errcode.New(errcode.DuplicateResource, "duplicate mechanism %d", c.Mechanism)
		}
		if err != nil {
			res.ErrorCode, res.ErrorMessage = report(err)
			return Decision{}, res
		}
		seen[c.Mechanism] = true
		d.Records = append(d.Records, message(&record.UserScramCredentialRecord{
			Name: req.Subject, Mechanism: c.Mechanism, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
		}))
	}
	return d, res
}

// changedUsers returns the users whose stored credentials differ from the given ones, for any mechanism.
func changedUsers(im *image.Image, comparison protocol.CredentialComparison) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(comparison.Users)), func(user string) bool {
		given := comparison.Users[user]
		return sameCredential(im.ScramCredential(user, image.ScramSHA256), given, int8(image.ScramSHA256)) &&
			sameCredential(im.ScramCredential(user, image.ScramSHA512), given, int8(image.ScramSHA512))
	})
}

// sameCredential reports whether the stored and the given credential of a mechanism are equal, or both absent.
func sameCredential(stored *image.ScramCredential, given []protocol.RestoredCredential, mechanism int8) bool {
	i := slices.IndexFunc(given, func(c protocol.RestoredCredential) bool { return c.Mechanism == mechanism })
	if stored == nil || i < 0 {
		return stored == nil && i < 0
	}
	c := given[i]
	return c.Iterations == stored.Iterations && bytes.Equal(c.Salt, stored.Salt) &&
		subtle.ConstantTimeCompare(c.StoredKey, stored.StoredKey)&subtle.ConstantTimeCompare(c.ServerKey, stored.ServerKey) == 1
}

func checkRestoredUser(im *image.Image, user string, c *protocol.RestoredCredential) *errcode.Error {
	if err := checkScram(im, user, c.Mechanism); err != nil {
		return err
	}
	if im.ScramCredential(user, image.ScramSHA256) != nil || im.ScramCredential(user, image.ScramSHA512) != nil {
		return errcode.New(errcode.DuplicateResource, "user %s already exists; the password was not changed", user)
	}
	size := scramHash(c.Mechanism)().Size()
	if len(c.StoredKey) != size || len(c.ServerKey) != size || len(c.Salt) == 0 || c.Iterations < minScramIterations || c.Iterations > maxScramIterations {
		return errcode.New(errcode.UnacceptableCredential, "the credential of user %s is corrupt", user)
	}
	return nil
}
