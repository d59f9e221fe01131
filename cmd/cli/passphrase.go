package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
)

// passphraseFile reads a passphrase: the whole file except line breaks at its
// end. An empty file is an error.
func passphraseFile(file string, h *Program) (config.Secret, error) {
	data, err := h.ReadInput(file)
	if err != nil {
		return "", err
	}
	secret, err := notEmpty(file, textfile.Line(data))
	if err != nil {
		return "", err
	}
	h.warnOfBlanks(file, secret.Reveal(), "is part of the passphrase")
	if !textfile.IsPlain(data) {
		return config.Secret(data), nil // package sealed needs both readings
	}
	return secret, nil
}

// terminal returns the terminal of standard input, nil if it is not a terminal.
func (s Streams) terminal() *os.File {
	f, ok := s.In.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return nil
	}
	return f
}

// typePassphrase reads a passphrase from the terminal without showing it. It
// ends with ctx and then restores the terminal.
func (s Streams) typePassphrase(ctx context.Context, prompt string) (config.Secret, error) {
	t := s.terminal()
	if t == nil {
		return "", Usage("a passphrase is needed, and standard input is not a terminal", "write it to a file: --passphrase-file FILE (- for standard input)")
	}
	before, err := term.GetState(int(t.Fd()))
	if err != nil {
		return "", fmt.Errorf("ask the terminal: %w", err)
	}
	fmt.Fprint(s.Err, prompt)
	defer fmt.Fprintln(s.Err)
	typed, err := await(ctx, func() ([]byte, error) { return term.ReadPassword(int(t.Fd())) })
	switch {
	case ctx.Err() != nil:
		return "", errors.Join(err, term.Restore(int(t.Fd()), before))
	case err != nil:
		return "", fmt.Errorf("read the passphrase: %w", err)
	}
	return config.Secret(typed), nil
}

// newPassphrase asks twice, so that a typing error does not make the archive
// unreadable.
func newPassphrase(ctx context.Context, h *Program) (config.Secret, error) {
	first, err := h.typePassphrase(ctx, "Passphrase for the archive: ")
	if err != nil {
		return "", err
	}
	second, err := h.typePassphrase(ctx, "Repeat the passphrase: ")
	if err == nil && first != second {
		err = Usage("the passphrases do not match", "run the same command again")
	}
	return first, err
}

// TypedSecret is an argument, or standard input for "-".
func TypedSecret(arg string, h *Program) (config.Secret, error) {
	if arg != "-" {
		return config.Secret(arg), nil
	}
	secret, _, err := h.readSecret(arg)
	return secret, err
}

// Confirmed reads a line. Only y and yes mean yes. Without input, it returns closed.
func Confirmed(ctx context.Context, h Streams, closed error) (bool, error) {
	line, err := await(ctx, func() (string, error) { return bufio.NewReader(h.In).ReadString('\n') })
	if h.terminal() == nil {
		fmt.Fprintln(h.Err) // on a terminal, the user has ended the line
	}
	word := strings.ToLower(strings.TrimSpace(line))
	switch {
	case word == "" && errors.Is(err, io.EOF):
		return false, closed
	case err != nil && !errors.Is(err, io.EOF):
		return false, err
	}
	return word == "y" || word == "yes", nil
}
