package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/phases/repair/internal/edits"
	"github.com/hactl/hactl/templates/lbfiles"
)

const encryptionFlag = "--encryption-provider-config="

var (
	// keyFlag matches the flags that name keys, without which stored data or issued tokens are useless.
	keyFlag = regexp.MustCompile(`(?m)^[^#\n]*--(?:encryption-provider-config|service-account-[a-z-]*key-file)=([^\s"']+)`)
	// placeFlag matches the flags that say where the cluster's data is.
	placeFlag  = regexp.MustCompile(`(?m)^[^#\n]*(--(?:etcd-prefix|data-dir|wal-dir)=[^\s"']+)`)
	etcdFlag   = regexp.MustCompile(`(?m)^[^#\n]*--etcd-servers=(\S+)`)
	serverName = regexp.MustCompile(`://[^,\s]+:`)
)

// mayGoBack returns an error if a file's next content could start, and yet do harm that no trial shows.
// The present content may have worked for a long time since the record.
func (t *Task) mayGoBack(ctx context.Context, reader, file, next string) error {
	now := t.text(ctx, file)
	var kept []string
	for _, match := range keyFlag.FindAllStringSubmatch(now, -1) {
		if t.exists(ctx, match[1]) { // a file that does not exist has never been a key
			kept = append(kept, "="+match[1])
		}
	}
	for _, match := range placeFlag.FindAllStringSubmatch(now, -1) {
		kept = append(kept, match[1])
	}
	kept = append(kept, serverName.FindAllString(etcdFlag.FindString(now), -1)...)
	for _, setting := range kept {
		if !strings.Contains(next, setting) {
			return fmt.Errorf("the cluster's data may depend on %s", edits.Quote(edits.Mask(strings.TrimLeft(setting, "=:/"))))
		}
	}
	if len(lbfiles.Servers([]byte(now))) > len(lbfiles.Servers([]byte(next))) && len(edits.Lost(now, next)) > 0 {
		return errors.New("the list of control planes has changed")
	}
	if reader == t.etcdName() {
		from, to := dataDirIn(now), dataDirIn(next)
		if from != to && from != "" && t.exists(ctx, path.Join(from, "member")) {
			return fmt.Errorf("etcd has data in %s, and would use %s", textfile.Foreign(from), textfile.Foreign(to))
		}
	}
	if file == manifest(roster.APIServer) && !strings.Contains(next, encryptionFlag) && t.mayHaveEncrypted(ctx, now) {
		return errors.New("the cluster has encrypted data, which needs " + strings.TrimSuffix(encryptionFlag, "="))
	}
	return nil
}

// dataDirIn returns the directory on the machine that etcd's manifest or unit names, or "".
func dataDirIn(text string) string {
	pod := parsePod([]byte(text))
	if pod != nil {
		return etcdmember.OfPod(pod).Flag("data-dir")
	}
	return etcdmember.OfUnit([]byte(text)).Flag("data-dir")
}

// mayHaveEncrypted reports whether an API server with this damaged manifest may have encrypted data.
func (t *Task) mayHaveEncrypted(ctx context.Context, now string) bool {
	if !strings.Contains(now, "provider-config") && !strings.Contains(now, "--encrypt") && strings.Contains(now, "volumes:") {
		return false // its flags are all there
	}
	if strings.Contains(now+strings.Join(t.runningFlags(ctx, roster.APIServer), " "), encryptionFlag) {
		return true
	}
	// The other API servers do not speak for this one, which may have been the first to get a key.
	own, _ := t.lastGoodCommand(ctx, roster.APIServer)
	return len(own) == 0 && t.Member && t.hasEncryptedData(ctx)
}

// hasEncryptedData reports whether the file of this machine's etcd member has an encrypted value, or may have.
func (t *Task) hasEncryptedData(ctx context.Context) bool {
	db, err := t.Host.Open(ctx, path.Join(t.EtcdDataDir(ctx), "member/snap/db"))
	if err != nil {
		return false
	}
	defer db.Close()
	// Each encrypted value begins so (k8s.io/apiserver, pkg/server/options/encryptionconfig).
	prefix, chunk := []byte("k8s:enc:"), make([]byte, 1<<20)
	for offset := int64(0); ctx.Err() == nil; offset += int64(len(chunk) - len(prefix)) {
		n, err := db.ReadAt(chunk, offset)
		found := bytes.Contains(chunk[:n], prefix)
		if found || err != nil {
			return found || !errors.Is(err, io.EOF)
		}
	}
	return true
}

// runningFlags returns those of a component's last good container here, or else those that all other
// control planes run it with.
func (t *Task) runningFlags(ctx context.Context, component string) []string {
	command, _ := t.lastGoodCommand(ctx, component)
	if len(command) > 0 || t.PeerFlags == nil {
		return command
	}
	return t.PeerFlags(ctx, component)
}

// generated matches the lines in which two renderings of the same settings may differ.
var generated = regexp.MustCompile(`^(- )?--initial-cluster(-state|-token)?=|^creationTimestamp: null|^(server|use-server|acl some_busy|priority) `)

// keepsSettings returns an error with the settings that a rendered file would lose: those that can still
// be read in it, those of its record, and those that the component runs with, here or elsewhere.
func (t *Task) keepsSettings(ctx context.Context, f File, next string) error {
	now := t.text(ctx, f.Path)
	lost := edits.Lost(edits.Mask(now), edits.Mask(next))
	if strings.HasPrefix(next, now) { // even a secret that is cut short
		lost = nil
	}
	for _, reader := range f.Readers {
		err := t.mayGoBack(ctx, reader, f.Path, next)
		if err != nil {
			return err
		}
		recorded := readRecord(ctx, t.Host, reader).Files[f.Path]
		if recorded != "" && t.outdatedBy(ctx, reader) == "" && lbfiles.OriginOf([]byte(recorded)) != lbfiles.Own {
			lost = append(lost, edits.Lost(recorded, edits.Mask(next))...)
		}
	}
	if f.Form == Manifest {
		for _, flag := range t.runningFlags(ctx, f.Readers[0]) {
			if !strings.Contains(next, flag) {
				lost = append(lost, edits.Mask("- "+flag))
			}
		}
	}
	var quoted []string
	for _, setting := range lost {
		if !generated.MatchString(setting) && !slices.Contains(quoted, edits.Quote(setting)) {
			quoted = append(quoted, edits.Quote(setting))
		}
	}
	if len(quoted) > 0 {
		return errors.New("that would lose " + strings.Join(quoted, ", "))
	}
	return nil
}
