package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
)

// receiver imitates the scripts of an upload, and touches no file.
type receiver struct {
	// has is the number of bytes that have arrived.
	has int64
	// dropsAfter, unless it is zero, is how many bytes each connection takes, in a minute, before it is lost.
	dropsAfter int64
	// failing is the script that ends with an error.
	failing string
	// scripts counts the commands, and whole names the files that came in one piece.
	scripts int
	whole   []string
}

func (r *receiver) Dial(context.Context, string) (remote.Conn, error) { return r, nil }
func (r *receiver) Close()                                            {}

func (r *receiver) Put(_ context.Context, f remote.File) error {
	r.whole = append(r.whole, f.Path)
	_, err := io.Copy(io.Discard, f.Content)
	return err
}

func (r *receiver) Run(_ context.Context, c remote.Command) (int, error) {
	r.scripts++
	switch {
	case r.failing != "" && slices.Contains(c.Argv, r.failing):
		_, err := io.WriteString(c.Stderr, "Read-only file system\n")
		return 1, err
	case slices.Contains(c.Argv, findUpload):
		_, err := fmt.Fprintf(c.Stdout, "%d\n0\n", r.has)
		return 0, err
	case !slices.Contains(c.Argv, receive):
		return 0, nil
	}
	blocks, _ := strconv.ParseInt(c.Argv[4], 10, 64)
	n, _ := io.Copy(io.Discard, c.Stdin)
	if r.dropsAfter > 0 && n > r.dropsAfter {
		r.has = blocks*block + r.dropsAfter
		time.Sleep(time.Minute)
		return 0, remote.ErrDisconnected
	}
	r.has = blocks*block + n
	return 0, nil
}

func TestUploadGoesOnWhileItGetsFurther(t *testing.T) {
	const size = 10 * block
	for _, c := range []struct {
		reason     string
		dropsAfter int64
		want       error
	}{
		{"each connection brings a block", block, nil},
		{"none brings a whole one", block / 2, remote.ErrDisconnected},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &receiver{dropsAfter: c.dropsAfter}
			err := hostOf(t, r).Supply(t.Context(), cargoOf(make([]byte, size)), "/srv/images.tar")
			if !errors.Is(err, c.want) || (r.has == size) != (c.want == nil) {
				t.Errorf("%s: got %v after %d of %d bytes, want %v", c.reason, err, r.has, size, c.want)
			}
		})
	}
}

func TestUploadContinuesThatOfAnEarlierRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &receiver{has: 9 * block, dropsAfter: block}
		began := time.Now()
		err := hostOf(t, r).Supply(t.Context(), cargoOf(make([]byte, 10*block)), "/srv/images.tar")
		if err != nil || time.Since(began) > 0 {
			t.Errorf("one block is missing, but it took %s: %v", time.Since(began), err)
		}
	})
}

func TestUploadNamesThePlaceThatIsNotWritable(t *testing.T) {
	for script, place := range map[string]string{findUpload: "/var/lib/hactl/uploads", linkUpload: "/srv/images.tar"} {
		err := hostOf(t, &receiver{failing: script}).Supply(t.Context(), cargoOf(make([]byte, block)), "/srv/images.tar")
		if err == nil {
			t.Fatalf("%s: no error", place)
		}
		fault := failure.AsFault(err)
		if fault.What != "cannot write "+place || !strings.Contains(fault.Error(), "Read-only") ||
			!strings.Contains(fmt.Sprint(fault.Fixes.Texts()), "is writable") {
			t.Errorf("%s: got %v, with %q", place, fault, fault.Fixes.Texts())
		}
	}
}

func TestUploadReportsASourceThatCannotBeRead(t *testing.T) {
	unreadable := errors.New("input/output error")
	c := cargoOf(make([]byte, 2*block))
	c.Write = func(io.Writer) error { return unreadable }
	if err := hostOf(t, &receiver{has: block}).Supply(t.Context(), c, "/srv/images.tar"); !errors.Is(err, unreadable) {
		t.Errorf("got %v", err)
	}
}

// Each further exchange costs a round trip, and a small file has nothing to continue.
func TestSmallPrivateFileGoesStraightToItsPlace(t *testing.T) {
	source, r := filepath.Join(t.TempDir(), "snapshot"), &receiver{}
	if err := os.WriteFile(source, []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := hostOf(t, r).Upload(t.Context(), source, "/srv/snapshot")
	if err != nil || r.scripts > 0 || !slices.Equal(r.whole, []string{"/srv/snapshot"}) {
		t.Errorf("got %v after %d scripts, and the files %q", err, r.scripts, r.whole)
	}
}

func TestFileIsCompressedOnceForAllHosts(t *testing.T) {
	c, reads := cargoOf(make([]byte, block)), 0
	write := c.Write
	c.Compresses, c.Write = true, func(w io.Writer) error {
		reads++
		return write(w)
	}
	r := &receiver{}
	first := hostOf(t, r)
	for _, h := range []*Host{first, {fleet: first.fleet, sessions: make(chan struct{}, mostSessions)}} {
		r.has = 0
		if err := h.Supply(t.Context(), c, "/srv/kubelet"); err != nil || r.has == 0 || r.has >= c.Size {
			t.Fatalf("%d of %d bytes were sent: %v", r.has, c.Size, err)
		}
	}
	if reads != 1 {
		t.Errorf("it was read %d times", reads)
	}
}
