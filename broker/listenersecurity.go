package broker

import (
	"errors"

	"kvorum/config"
)

// checkListenerSecurity returns an error if this broker cannot switch to the listener certificates and SASL settings in next.
func (b *Broker) checkListenerSecurity(now, next config.Layers) error {
	if now.SameEntrances(next) {
		return nil
	}
	settings, err := b.cfg.Node.ListenerSecurity(next)
	if err != nil {
		return err
	}
	for _, c := range b.certificates {
		if err := c.Check(settings.TLS[c.Listener()], c.Listener() == b.cfg.Node.Broker.InterBroker); err != nil {
			return err
		}
	}
	return nil
}

// reloadListenerSecurity applies the listener certificates and SASL settings in layers. It also rereads the stores that are in use, so setting the
// same file path again takes effect immediately.
func (b *Broker) reloadListenerSecurity(layers *config.Layers) error {
	settings, err := b.cfg.Node.ListenerSecurity(*layers)
	if err == nil || len(layers.Unresolved()) > 0 { // an invalid config elsewhere must not keep a disabled password valid
		for _, l := range b.logins {
			l.SetPasswords(settings.Passwords[l.Listener()])
		}
		b.reviewSessions()
	}
	if err != nil {
		return err
	}
	var errs []error
	for _, c := range b.certificates {
		errs = append(errs, c.Renew(settings.TLS[c.Listener()]))
	}
	return errors.Join(append(errs, b.cfg.Dialer.Renew(settings.Peers))...)
}
