package datastore

import (
	"bytes"
	"context"
	"net/url"
	"strings"
	"unicode"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

func (t *Task) password(ctx context.Context) (string, error) {
	file := t.Datastore.PasswordFile
	if file == "" {
		return "", nil
	}
	data, err := t.Host.ReadFile(ctx, file)
	if err != nil {
		return "", refuse("the password of the database cannot be read", err, "write it to "+file+", with mode 0600",
			"on a joining control plane, it comes with the certificates: --certificate-key")
	}
	password := textfile.Line(data)
	if password == "" || strings.ContainsFunc(password, unicode.IsControl) {
		return "", faults.CodeUsage.Fault(file+" does not have the password as its only line", nil, "write only the password to it")
	}
	// A database that this node already uses may have the byte order mark in the password.
	settings, err := nodefiles.ReadIfExists(ctx, t.Host, nodefiles.KineSettings)
	marked := bytes.Contains(settings, []byte(":"+textfile.BOM)) ||
		bytes.Contains(settings, []byte(":"+url.QueryEscape(textfile.BOM)))
	if marked && bytes.HasPrefix(data, []byte(textfile.BOM)) && t.inUse(ctx) {
		password = textfile.BOM + password
	}
	return password, err
}

// checkContent warns of whitespace around the password. It refuses a certificate or key
// in an encoding that kine, which opens those files itself, cannot read.
func (t *Task) checkContent(ctx context.Context, file string) error {
	data, err := t.Host.ReadFile(ctx, file)
	if err != nil {
		return refuse("the datastore needs "+file, err, "correct datastore in HighAvailability")
	}
	if file == t.Datastore.PasswordFile {
		if password := textfile.Line(data); strings.TrimSpace(password) != password {
			return faults.Warningf("%s begins or ends with whitespace, which is part of the password", file)
		}
		return nil
	}
	if err := textfile.CheckEncoding(data); err != nil {
		return refuse("kine cannot read "+file, err, textfile.ConvertFix(file))
	}
	return nil
}
