package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
)

// linkFile gives the file $1 the further name $2, or makes a private copy if that is on another file system.
const linkFile = `[ "$1" -ef "$2" ] && exit; mkdir -p "${2%/*}"; ln -fL "$1" "$2" 2>/dev/null && exec sync "${2%/*}"; ` +
	`new=$(mktemp "${2%/*}/.hactl-XXXXXX"); trap 'rm -f "$new"' EXIT; cat "$1" >"$new"; sync "$new"; mv -fT "$new" "$2"`

var leadingSum = regexp.MustCompile(`^[0-9a-f]{64}`)

// HostFile is a file of any size on a host.
type HostFile struct {
	Host   *Host
	Path   string
	SHA256 string // hexadecimal
}

// Sum returns the SHA-256 of a file of the host, in hexadecimal.
func (h *Host) Sum(ctx context.Context, file string) (string, error) {
	out, err := h.Run(ctx, Call{Argv: []string{"sha256sum", "--", file}, Harmless: true}) // a large file outlasts a query
	if err != nil {
		return "", err
	}
	sum := leadingSum.Find(out)
	if sum == nil {
		return "", fmt.Errorf("sha256sum prints no sum of %s", file)
	}
	return string(sum), nil
}

// CopyFrom gives the host a private copy of a file, which appears only if it is whole. From another host, the content
// passes through this machine's memory, and never its disk.
func (h *Host) CopyFrom(ctx context.Context, from HostFile, file string) error {
	if from.Host == h {
		_, err := h.Run(ctx, Call{Argv: []string{"sh", "-ec", linkFile, "link-file", from.Path, file}})
		if Exit(err).Status != 0 {
			return faults.CodeFailed.Fault("cannot copy "+from.Path+" to "+file, Exit(err).Fault.Why)
		}
		return err
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	content, w := io.Pipe()
	read := make(chan error, 1)
	go func() {
		read <- from.Host.Get(reading, from.Path, w)
		_ = w.Close() // a part of the file has another sum
	}()
	err := h.Put(ctx, remote.File{Path: file, Mode: 0o600, Content: content, SHA256: from.SHA256})
	stop()
	_ = content.Close()
	unread := <-read
	isAbandoned := errors.Is(unread, context.Canceled) || errors.Is(unread, io.ErrClosedPipe)
	if err != nil && unread != nil && !isAbandoned {
		return fmt.Errorf("read %s on %s: %w", from.Path, from.Host.Name, unread)
	}
	return err
}
