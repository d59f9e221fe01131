package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// roleTimeout is how long a service may take to issue the credentials of a role.
const roleTimeout = 10 * time.Second

// credentials returns those of the configuration.
func (h *Host) credentials(ctx context.Context, transport *http.Transport) (*credentials.Credentials, error) {
	file := h.config.CredentialsFile
	if file == "" {
		keys := credentials.NewEnvAWS()
		if v, err := keys.GetWithContext(nil); err == nil && !v.SignerType.IsAnonymous() {
			return keys, nil
		}
		home, _ := os.UserHomeDir() // without one, the file does not exist
		file = cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), path.Join(home, ".aws/credentials"))
	}
	info, err := h.Host.Stat(ctx, file)
	if err != nil {
		return nil, noCredentials(err)
	}
	// The file can name a program that prints the credentials.
	if info.Mode&0o077 != 0 || info.Owner.User != 0 && info.Owner.User != int64(os.Geteuid()) {
		return nil, faults.CodeUnsafe.Fault("other users can read or replace "+file, nil, "chown root "+file+" && chmod 600 "+file)
	}
	data, err := textfile.Read(file)
	if err != nil {
		return nil, noCredentials(err)
	}
	name := cmp.Or(os.Getenv("AWS_PROFILE"), "default")
	p := parseProfile(data, name)
	keys := credentials.NewFileAWSCredentials(file, name) // for credential_process and single sign-on
	if id, secret := p["aws_access_key_id"], p["aws_secret_access_key"]; id != "" && secret != "" {
		return credentials.NewStaticV4(id, secret, p["aws_session_token"]), nil
	}
	if role := p.role(transport); role != nil {
		keys = credentials.New(role)
		if _, err := keys.GetWithContext(nil); err != nil {
			return nil, faults.CodeFailed.Fault("cannot get credentials for the role in "+file,
				errors.New(textfile.Foreign(err.Error())), "check that this machine is allowed to use the role")
		}
	}
	if v, err := keys.GetWithContext(nil); err != nil || v.AccessKeyID == "" {
		return nil, noCredentials(fmt.Errorf("%s has none for the profile %q", file, name)) // the cause could show a secret
	}
	return keys, nil
}

func noCredentials(why error) error {
	return faults.CodeUsage.Fault("there are no credentials for the storage", textOf(why),
		"write them to a file with mode 0600, in the format of AWS: --s3-credentials-file FILE",
		"or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
}

// profile holds the settings of one section of a credentials file.
type profile map[string]string

// parseProfile returns nil if the file is malformed or lacks the profile. A secret may
// contain "#" and ";", or end with a backslash.
func parseProfile(data []byte, name string) profile {
	file, err := ini.LoadSources(ini.LoadOptions{SpaceBeforeInlineComment: true, IgnoreContinuation: true}, data)
	if err != nil {
		return nil
	}
	for _, title := range []string{name, "profile " + name} {
		if section, err := file.GetSection(title); err == nil {
			return section.KeysHash()
		}
	}
	return nil
}

// role returns the source of temporary credentials that the profile names, or nil. A
// metadata service is never asked unless the profile says so.
func (p profile) role(transport *http.Transport) credentials.Provider {
	switch {
	case p["web_identity_token_file"] != "":
		return &credentials.STSWebIdentity{
			Client:      &http.Client{Transport: transport, Timeout: roleTimeout},
			STSEndpoint: cmp.Or(p["endpoint_url"], credentials.DefaultSTSRoleEndpoint),
			RoleARN:     p["role_arn"],
			GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
				token, err := textfile.Read(p["web_identity_token_file"])
				return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
			},
		}
	case p["credential_source"] == "Ec2InstanceMetadata" && p["role_arn"] == "":
		direct := transport.Clone()
		direct.Proxy = nil // a proxy would answer with the role of its own machine
		return &credentials.IAM{
			Client:   &http.Client{Transport: direct, Timeout: roleTimeout},
			Endpoint: p["ec2_metadata_service_endpoint"],
		}
	}
	return nil
}
