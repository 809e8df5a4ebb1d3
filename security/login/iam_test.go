package login

import (
	"strings"
	"testing"
)

func TestIAMWithoutItsPackageNamesTheImport(t *testing.T) {
	for mechanism, handler := range map[string]string{
		IAMMechanism: "", "OAUTHBEARER": "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
	} {
		_, err := FromProperties(map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": mechanism, "sasl.login.callback.handler.class": handler})
		if err == nil || !strings.Contains(err.Error(), `import _ "kvorum/security/mskiam"`) {
			t.Errorf("%s: got %v", mechanism, err)
		}
	}
}
