package controller

import (
	"testing"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func TestCheckListLimit(t *testing.T) {
	if err := checkListLimit(protocol.MaxElements, "topics"); err != nil {
		t.Error(err)
	}
	if err := checkListLimit(protocol.MaxElements+1, "topics"); err == nil || err.Code != errcode.PolicyViolation {
		t.Error(err)
	}
}
