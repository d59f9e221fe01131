package cli

import (
	"errors"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// ReadInput reads a file, or standard input for "-", of up to 4 MiB.
func (s Streams) ReadInput(name string) (data []byte, err error) {
	if name == "-" {
		data, err = textfile.ReadAll(s.In, textfile.MaxSize)
	} else {
		data, err = textfile.ReadRaw(name, textfile.MaxSize)
	}
	var size *textfile.SizeError
	switch {
	case errors.As(err, &size):
		return nil, faults.CodeUsage.Fault("cannot read "+Name(name), size, size.Fix()...)
	case err != nil && name != "-":
		return nil, faults.CodeUsage.Fault("cannot read "+name, err,
			"check that the file exists on this node: ls -l "+name)
	}
	return data, err
}

// readSecret reads a secret from a file, or from standard input for "-", without the
// space around it. Raw is the content of the file. An empty file is an error.
func (s Streams) readSecret(file string) (secret config.Secret, raw []byte, err error) {
	if raw, err = s.ReadInput(file); err != nil {
		return "", nil, err
	}
	line := textfile.Line(raw)
	if secret, err = notEmpty(file, strings.TrimSpace(line)); err == nil {
		s.warnOfBlanks(file, line, "is ignored")
	}
	return secret, raw, err
}

// warnOfBlanks warns if a secret has whitespace around it, and says what becomes of it.
func (s Streams) warnOfBlanks(file, secret, effect string) {
	if s.renderer != nil && strings.TrimSpace(secret) != secret {
		Warn(s.renderer, Name(file)+" begins or ends with whitespace, which "+effect)
	}
}

// SecretFlag reads the secret in the file that a flag names into secret. It does
// nothing if the flag is not set; an empty name is an error.
func (s Streams) SecretFlag(flags *pflag.FlagSet, flag string, secret *config.Secret) (err error) {
	f := flags.Lookup(flag)
	switch {
	case f == nil || !f.Changed:
		return nil
	case f.Value.String() == "":
		return Usage("--"+flag+" is empty", "name a file; if a shell variable names it, check that the variable is set")
	}
	var raw []byte
	*secret, raw, err = s.readSecret(f.Value.String())
	if err == nil && flag == "shared-secret-file" && !textfile.IsPlain(raw) {
		*secret = config.Secret(raw) // sharedsecret.Parse needs both readings
	}
	return err
}

// notEmpty returns the secret in a file, or a fault if there is none.
func notEmpty(file, secret string) (config.Secret, error) {
	if secret == "" {
		return "", Usage(Name(file)+" is empty", "write the secret into it; the command that was to write it may have failed")
	}
	return config.Secret(secret), nil
}
