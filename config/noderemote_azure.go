package config

import (
	"errors"
	"strings"

	"kvorum/config/objectstore"
)

// azure adds the options of the Azure client to a, and validates the result. backend is the config that has selected Azure. An error in a secret
// is attributed to that secret, because the conversion of a file skips the secrets that it cannot resolve.
func (p pluginParser) azure(a objectstore.Azure, backend string) objectstore.Azure {
	const azure = rsm + "storage.azure."
	account, endpoint, key, token := azure+"account.name", azure+"endpoint.url", azure+"account.key", azure+"sas.token"
	own := objectstore.Azure{
		Account: p.get(account).Text, Endpoint: p.get(endpoint).Text, AccountKey: p.get(key).Text, SASToken: p.get(token).Text,
	}
	for _, name := range []string{"account.key", "sas.token", "connection.string"} {
		if p.set(p.written(azure+name)) && p.get(azure+name).Text == "" { // The broker would otherwise use the machine's identity.
			p.refuse(azure+name, " is empty; set a value, or remove the line")
		}
	}
	if name := azure + "connection.string"; p.get(name).Text != "" {
		if own != (objectstore.Azure{}) {
			p.refuse(name, " conflicts with azure.account.name, azure.account.key, azure.sas.token and azure.endpoint.url; remove those configs")
		}
		var err error
		if own, err = objectstore.ParseConnectionString(p.get(name).Text); err != nil {
			p.refuse(name, ": %w", err)
			return a
		}
		account, endpoint, key, token = name, name, name, name
	}
	own.Container, own.BlockSize = a.Container, p.get(azure+"upload.block.size").Int
	own.Account = p.either(a.Account, account, own.Account)
	own.Endpoint = p.either(strings.TrimRight(a.Endpoint, "/"), endpoint, strings.TrimRight(own.Endpoint, "/"))
	switch err := own.Validate(); {
	case errors.Is(err, objectstore.ErrAccountKey):
		p.refuse(key, ": %w", err)
	case errors.Is(err, objectstore.ErrSASToken):
		p.refuse(token, ": %w", err)
	case err != nil && a.Container != "":
		p.fail(backend, "%s: %w", backend, err)
	}
	return own
}
