package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
)

// SealFlags say where to write certificates for another machine, and who can
// decrypt the archive.
type SealFlags struct {
	File, Directory, PassphraseFile string
	Recipients, RecipientFiles      []string
}

func (f *SealFlags) Register(s *pflag.FlagSet, archive string) {
	Describe(s, Vars{
		archive: &f.File, "directory": &f.Directory, "passphrase-file": &f.PassphraseFile, "recipient": &f.Recipients,
		"recipients-file": &f.RecipientFiles,
	})
}

// Consistent refuses flags of which one would have no effect. Others are the
// other files that the command reads.
func (f *SealFlags) Consistent(c *cobra.Command, others ...string) error {
	if err := OneInput(append(append(others, f.PassphraseFile), f.RecipientFiles...)...); err != nil {
		return err
	}
	toRecipients := len(f.Recipients)+len(f.RecipientFiles) > 0
	var what string
	switch {
	case f.Directory != "" && (f.PassphraseFile != "" || toRecipients || c.Flags().Changed("file")):
		what = "a directory is not encrypted: --directory cannot be used with --file, --passphrase-file, --recipient or --recipients-file"
	case f.PassphraseFile != "" && toRecipients:
		what = "an archive is encrypted with a passphrase or for recipients, not both"
	default:
		if f.Directory != "" {
			f.File = "" // its default
		}
		return nil
	}
	return Usage(what, "remove one of them")
}

// Lock returns what encrypts the archive: a passphrase or recipients. For a
// directory it returns neither.
func (f *SealFlags) Lock(ctx context.Context, h *Program) (passphrase config.Secret, recipients []string, err error) {
	recipients = f.Recipients
	for _, file := range f.RecipientFiles {
		data, err := h.ReadInput(file)
		if err != nil {
			return "", nil, err
		}
		n := len(recipients)
		for line := range strings.Lines(string(textfile.Decode(data))) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				recipients = append(recipients, line)
			}
		}
		if len(recipients) == n {
			return "", nil, Usage(file+" does not contain a recipient", "write age public keys into it, one per line")
		}
	}
	switch {
	case len(recipients) > 0, f.Directory != "":
	case f.PassphraseFile != "":
		passphrase, err = passphraseFile(f.PassphraseFile, h)
	default:
		passphrase, err = newPassphrase(ctx, h)
	}
	return passphrase, recipients, err
}

// CopyFlags say who can decrypt the copy of a snapshot that is not encrypted.
type CopyFlags struct {
	SealFlags
	Plain bool
}

// Vars returns the flags for Describe.
func (f *CopyFlags) Vars() Vars {
	return Vars{"passphrase-file": &f.PassphraseFile, "recipient": &f.Recipients, "recipients-file": &f.RecipientFiles, "plain": &f.Plain}
}

// HasKey reports whether a flag names a passphrase or recipients.
func (f *SealFlags) HasKey() bool {
	return f.PassphraseFile != "" || len(f.Recipients)+len(f.RecipientFiles) > 0
}

// Consistent is SealFlags.Consistent, and also refuses a key beside --plain.
func (f *CopyFlags) Consistent(c *cobra.Command, others ...string) error {
	if f.Plain && f.HasKey() {
		return Usage("--plain cannot be used with --passphrase-file, --recipient or --recipients-file", "remove one of them")
	}
	return f.SealFlags.Consistent(c, others...)
}

// Lock is SealFlags.Lock, and says why a copy needs a key.
func (f *CopyFlags) Lock(ctx context.Context, h *Program) (passphrase config.Secret, recipients []string, err error) {
	if !f.HasKey() && h.terminal() == nil {
		return "", nil, Usage("the snapshot is not encrypted, so its copy needs a key",
			"name a public key: --recipient age1…", "or a passphrase: --passphrase-file FILE", "or, if this is intentional: --plain")
	}
	return f.SealFlags.Lock(ctx, h)
}

// OpenFlags say what decrypts an archive.
type OpenFlags struct {
	PassphraseFile string
	identities     []string
}

func (f *OpenFlags) Register(s *pflag.FlagSet) {
	Describe(s, Vars{"passphrase-file": &f.PassphraseFile, "identity": &f.identities})
}

// Files lists the files that the flags name.
func (f *OpenFlags) Files() []string { return append([]string{f.PassphraseFile}, f.identities...) }

// Key reads what decrypts the archive. Ask is nil if the passphrase is neither in
// a file nor can be read from a terminal.
func (f *OpenFlags) Key(ctx context.Context, h *Program) (ask func() (config.Secret, error), identities []config.Secret, err error) {
	for _, file := range f.identities {
		data, err := h.ReadInput(file)
		if err != nil {
			return nil, nil, err
		}
		identities = append(identities, config.Secret(data))
	}
	switch {
	case f.PassphraseFile != "":
		secret, err := passphraseFile(f.PassphraseFile, h)
		if err != nil {
			return nil, nil, err
		}
		ask = func() (config.Secret, error) { return secret, nil }
	case h.terminal() != nil:
		ask = func() (config.Secret, error) { return h.typePassphrase(ctx, "Passphrase of the archive: ") }
	}
	return ask, identities, nil
}
