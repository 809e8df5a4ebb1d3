package mskiam

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"kvorum/config/jaas"
	"kvorum/security/awscreds"
)

// options holds the JAAS options that select an identity.
type options struct {
	profile                                  string
	role, sessionName, externalID, stsRegion string
	// These credentials replace the credential chain for assuming the role.
	accessKeyID, secretAccessKey, sessionToken string
	fips                                       string
}

// ignoredOptions control the logging, the retries and the fallback of AWS's Java library.
var ignoredOptions = []string{"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs", "awsAddDefaultProviders"}

// validSTSRegion is strict, because the region becomes a part of the host name that receives a signed request.
var validSTSRegion = regexp.MustCompile(`^(|` + awscreds.GlobalRegion + `|` + awscreds.RegionPattern + `)$`)

// parseOptions parses a JAAS entry, which may be empty. An unknown option is an error, because a misspelled one would select another identity.
func parseOptions(entry string) (o options, err error) {
	if entry == "" {
		return o, nil
	}
	line, err := jaas.Parse(entry)
	if err != nil {
		return o, err
	}
	fields := map[string]*string{
		"awsProfileName": &o.profile, "awsRoleArn": &o.role, "awsRoleSessionName": &o.sessionName, "awsRoleExternalId": &o.externalID,
		"awsStsRegion": &o.stsRegion, "awsShouldUseFips": &o.fips,
		"awsRoleAccessKeyId": &o.accessKeyID, "awsRoleSecretAccessKey": &o.secretAccessKey, "awsRoleSessionToken": &o.sessionToken,
	}
	for _, name := range slices.Sorted(maps.Keys(line.Options)) {
		if field := fields[name]; field != nil {
			*field = line.Options[name]
		} else if !slices.Contains(ignoredOptions, name) {
			return o, fmt.Errorf("IAM authentication does not support the option %.50q; use %s", name, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
	}
	switch {
	case o.profile != "" && o.role != "": // AWS's Java library would assume the role only if the profile failed.
		return o, errors.New("awsProfileName and awsRoleArn are both set; remove one of them, or set role_arn in the profile")
	case o.accessKeyID+o.secretAccessKey+o.sessionToken != "" && (o.role == "" || o.accessKeyID == "" || o.secretAccessKey == ""):
		return o, errors.New("an access key requires all of awsRoleArn, awsRoleAccessKeyId and awsRoleSecretAccessKey")
	case !validSTSRegion.MatchString(o.stsRegion):
		return o, errors.New("awsStsRegion must be the name of a region, such as eu-west-1")
	}
	return o, nil
}
