package protocol

// RestoredCredential is a user's stored SCRAM credential for one mechanism. The document of a RestoreUser request is a list of them. Kafka's
// AlterUserScramCredentials cannot restore a credential, because it needs the password.
type RestoredCredential struct {
	Mechanism  int8   `json:"mechanism"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	Iterations int32  `json:"iterations"`
}

// CredentialComparison is the document of a RestoreUser request that has no subject. Such a request changes nothing. The response
// document is a JSON list of the users whose credentials in the cluster differ from these. Earlier releases reject the request
// with INVALID_REQUEST.
type CredentialComparison struct {
	Users map[string][]RestoredCredential `json:"compare"`
}
