package controller

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"hash"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/sessionepoch"
	"kvorum/metadatalog/zkmode"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// The limits of a SCRAM iteration count (ScramMechanism.minIterations, ScramControlManager.MAX_ITERATIONS).
const (
	minScramIterations = 4096
	maxScramIterations = 16384
)

// AlterUserScramCredentials handles an AlterUserScramCredentials request (key 51, version 0). Each user is altered completely or not at all, and may
// appear only once in a request, even for different mechanisms (ScramControlManager, KIP-554).
func AlterUserScramCredentials(in Input, req *kmsg.AlterUserSCRAMCredentialsRequest) (Decision, *kmsg.AlterUserSCRAMCredentialsResponse) {
	res := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	denied := in.Caller.authorizeCluster(opAlter)
	users, changes := scramChanges(in, req)
	_, endSessions := protocol.Tagged(&req.UnknownTags, owntag.EndSessions)
	if endSessions {
		res.UnknownTags.Set(owntag.EndSessions, nil)
	}
	var records []record.Message
	for _, user := range users {
		change, err := changes[user], denied
		if err == nil {
			err = change.err
		}
		if err == nil {
			records = append(records, message(change.record))
			records = append(records, revocations(in, user, change.record, endSessions)...)
		}
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User = user
		r.ErrorCode, r.ErrorMessage = report(err)
		res.Results = append(res.Results, r)
	}
	return Decision{Records: records, Atomic: true}, res
}

// revocations returns the records that end a user's other access along with a change of one credential. A delegation token that the user owns or has requested
// would let a client that had the password authenticate for another week.
func revocations(in Input, user string, change record.Record, endSessions bool) []record.Message {
	im := in.Image
	_, removal := change.(*record.RemoveUserScramCredentialRecord)
	has256, has512 := im.ScramCredential(user, image.ScramSHA256) != nil, im.ScramCredential(user, image.ScramSHA512) != nil
	var records []record.Message
	switch {
	case removal && (!has256 || !has512):
		records = sessionepoch.Deleted(im, user)
	case endSessions:
		records = []record.Message{sessionepoch.Begin(user, in.NextOffset)}
	case !has256 && !has512:
		return sessionepoch.Created(im, user, in.NextOffset)
	default:
		return nil
	}
	for t := range im.DelegationTokens() {
		if principal := "User:" + user; t.Owner == principal || t.Requester == principal {
			records = append(records, tokenRemoval(t))
		}
	}
	return records
}

// scramChange is the change that a request makes to one user.
type scramChange struct {
	record record.Record
	err    *errcode.Error
}

// scramChanges returns the users in request order, deletions first, and the change for each user.
func scramChanges(in Input, req *kmsg.AlterUserSCRAMCredentialsRequest) (users []string, changes map[string]scramChange) {
	changes = make(map[string]scramChange, len(req.Deletions)+len(req.Upsertions))
	add := func(user string, decide func() scramChange) {
		old, seen := changes[user]
		switch {
		case !seen:
			users = append(users, user)
			changes[user] = decide()
		case old.err == nil: // keep the first error for a user
			changes[user] = scramChange{err: errcode.New(errcode.DuplicateResource,
				"A user credential cannot be altered twice in the same request")}
		}
	}
	for _, d := range req.Deletions {
		add(d.Name, func() scramChange { return deleteScram(in.Image, d) })
	}
	for _, u := range req.Upsertions {
		add(u.Name, func() scramChange { return upsertScram(in, u) })
	}
	return users, changes
}

func checkScram(im *image.Image, user string, mechanism int8) *errcode.Error {
	switch {
	case im.MetadataVersion().Before(image.MV35IV2):
		return errcode.New(errcode.UnsupportedVersion, "The current metadata.version does not support SCRAM")
	case user == "":
		return errcode.New(errcode.UnacceptableCredential, "Username must not be empty")
	case scramHash(mechanism) == nil:
		return errcode.New(errcode.UnsupportedSASLMechanism, "Unknown SCRAM mechanism")
	}
	return nil
}

func deleteScram(im *image.Image, d kmsg.AlterUserSCRAMCredentialsRequestDeletion) scramChange {
	if err := checkScram(im, d.Name, d.Mechanism); err != nil {
		return scramChange{err: err}
	}
	if im.ScramCredential(d.Name, image.ScramMechanism(d.Mechanism)) == nil {
		return scramChange{err: errcode.New(errcode.ResourceNotFound,
			"Attempt to delete a user credential that does not exist")}
	}
	return scramChange{record: &record.RemoveUserScramCredentialRecord{Name: d.Name, Mechanism: d.Mechanism}}
}

func upsertScram(in Input, u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) scramChange {
	err := checkScram(in.Image, u.Name, u.Mechanism)
	switch {
	case err != nil:
	case u.Iterations < minScramIterations:
		err = errcode.New(errcode.UnacceptableCredential, "Too few iterations")
	case u.Iterations > maxScramIterations:
		err = errcode.New(errcode.UnacceptableCredential, "Too many iterations")
	case len(u.SaltedPassword) == 0: // anyone could derive the keys of an empty salted password
		err = errcode.New(errcode.UnacceptableCredential, "The salted password must not be empty")
	default:
		err = in.untilFinalized(errcode.UnacceptableCredential, "store this credential", zkmode.CheckCredential(u.Name, u.Salt))
	}
	if err != nil {
		return scramChange{err: err}
	}
	newHash := scramHash(u.Mechanism)
	storedKey := newHash()
	storedKey.Write(keyedHash(newHash, u.SaltedPassword, "Client Key"))
	return scramChange{record: &record.UserScramCredentialRecord{
		Name: u.Name, Mechanism: u.Mechanism, Salt: u.Salt, Iterations: u.Iterations,
		StoredKey: storedKey.Sum(nil),
		ServerKey: keyedHash(newHash, u.SaltedPassword, "Server Key"),
	}}
}

// scramHash returns the hash function of a SCRAM mechanism, or nil if the mechanism is unknown.
func scramHash(mechanism int8) func() hash.Hash {
	switch image.ScramMechanism(mechanism) {
	case image.ScramSHA256:
		return sha256.New
	case image.ScramSHA512:
		return sha512.New
	}
	return nil
}

// keyedHash computes HMAC(key, text) as defined in RFC 5802.
func keyedHash(newHash func() hash.Hash, key []byte, text string) []byte {
	mac := hmac.New(newHash, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
