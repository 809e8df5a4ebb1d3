package main

import (
	"encoding/pem"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// rootsNotice tells the recipients of the image where the CA certificates come from, as their license requires.
const rootsNotice = `/etc/ssl/certs/ca-certificates.crt contains root certificates from the Mozilla CA Certificate Program, as the Go module
golang.org/x/crypto/x509roots/fallback distributes them. Their source is the file lib/ckfw/builtins/certdata.txt of NSS, at
https://hg.mozilla.org/projects/nss.

That file is subject to the terms of the Mozilla Public License, v. 2.0. You can obtain a copy of the license at https://mozilla.org/MPL/2.0/.
`

// rootsPEM returns the public CAs for outbound HTTPS, such as to S3 or an OIDC provider. They are a file in the image, because a bundle in the binary would be
// parsed at the start of every command. They come from a Go module and not from the build machine, so that the image is reproducible.
func rootsPEM() (text []byte) {
	for root := range bundle.Roots() {
		// Mozilla distrusts the newer certificates of a constrained root, which a PEM file cannot express.
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
