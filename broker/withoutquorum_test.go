package broker

import (
	"testing"

	"kvorum/broker/metadata"
	"kvorum/broker/replica"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/clock"
)

// The controllers can confirm the image just after the broker has stopped waiting for them, and before it has marked the image as unconfirmed.
func TestConfirmationCountsInEitherOrder(t *testing.T) {
	for _, early := range []bool{true, false} {
		confirmed := make(chan struct{})
		b := &Broker{cfg: Config{Confirmed: confirmed}, visible: metadata.NewVisible()}
		b.replicas, b.publisher = replica.New(replica.Config{Clock: clock.System, Dirs: new(logdirs.Dirs)}), &publisher{broker: b}
		if !early {
			if b.markUnconfirmed(); !b.replicas.Unconfirmed() {
				t.Error("the image counts as confirmed before the controllers have confirmed it")
			}
		}
		close(confirmed)
		if err := b.confirm(t.Context()); err != nil {
			t.Fatal(err)
		}
		if early {
			b.markUnconfirmed()
		}
		if b.replicas.Unconfirmed() {
			t.Errorf("the image stays unconfirmed (early confirmation: %t)", early)
		}
	}
}
