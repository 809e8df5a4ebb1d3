// Package kerberos implements both sides of Kerberos authentication: the GSS-API exchange between client and service (RFC 4121), the client's
// requests to the KDC (RFC 4120), and the keytab, credential cache and krb5.conf formats. It supports only the AES encryption types. The caller
// supplies time, randomness and network I/O.
//
// A client uses its long-term key to request a ticket-granting ticket (TGT) from the KDC of its realm (Key.RequestTGT). It uses the TGT to request a
// service ticket (Ticket.RequestTicket) and presents that ticket to the service (Ticket.Open). The service decrypts the ticket with its own key
// (Acceptor.Accept). Both sides then share a session key that signs their messages (Context).
//
// gokrb5 provides the ciphers, the message encodings and the keytab format. Its acceptor is not used, because it does not support mutual
// authentication, which the Java and MIT clients require, and because it trusts the realm that the client states.
// docs/internals/design/0019-security-libraries.md describes the boundary.
//
//kvorum:pure
package kerberos
