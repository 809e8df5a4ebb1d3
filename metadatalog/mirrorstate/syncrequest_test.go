package mirrorstate

import "testing"

// The audit log records the subject, so a request must not be able to hide behind another one.
func TestSyncRequestMustMatchItsSubject(t *testing.T) {
	for subject, valid := range map[string]bool{"accept-configs dr": true, "sync dr": false, "": false} {
		if _, err := ReadSyncRequest(subject, []byte(`{"mirror": "dr", "accept_configs": true}`)); (err == nil) != valid {
			t.Errorf("subject %q: got error %v", subject, err)
		}
	}
}
