package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
)

// DescribeS3 adds the flags of the storage that has snapshots.
func DescribeS3(c *cobra.Command, s *app.S3) {
	Describe(c.Flags(), Vars{
		"s3-endpoint": &s.Endpoint, "s3-region": &s.Region, "s3-ca-file": &s.CAFile, "s3-credentials-file": &s.CredentialsFile,
	})
}

// Location is absolute for the path of a snapshot, which can be s3://BUCKET/NAME.
func Location(p string) string {
	if strings.HasPrefix(p, "s3://") {
		return p
	}
	return Absolute(p)
}
