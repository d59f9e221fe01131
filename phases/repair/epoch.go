package repair

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/etcd/membership"
)

// epoch has the versions, keys, addresses and members that a record's files were made for, each under
// a name for people. What cannot be read is left out.
type epoch map[string]string

const imageOf = "the image of "

var imageLine = regexp.MustCompile(`(?m)^[\s-]*image: *["']?([^\s"']+)`)

func (t *Task) epochOf(ctx context.Context, reader string, files []string) epoch {
	e := epoch{}
	for _, program := range t.unitValues(ctx, files, "ExecStart") {
		info, err := t.Host.Stat(ctx, program)
		if err == nil {
			e["the program "+program] = fmt.Sprint(info.Size, info.Changed.Unix())
		}
	}
	if reader == ContainerdUnit { // it knows nothing of the cluster
		return e
	}
	for _, component := range t.components() {
		image := imageLine.FindStringSubmatch(t.text(ctx, manifest(component)))
		if image != nil && !isService(reader) {
			e[imageOf+component] = image[1]
		}
	}
	for _, name := range []string{"ca.crt", "front-proxy-ca.crt", "etcd/ca.crt", "sa.pub"} {
		for _, key := range publicKeys([]byte(t.text(ctx, t.pki(name)))) {
			encoded, _ := certs.EncodePublicKey(key)
			e["the key of "+name] += fmt.Sprintf("%.8x", sha256.Sum256(encoded))
		}
	}
	ring, err := atrest.Decode([]byte(t.text(ctx, t.pki(atrest.FileName))))
	if err == nil {
		e["the key for encryption at rest"] = fmt.Sprintf("%.8x", sha256.Sum256(ring.Encode()))
	}
	if t.Address.IsValid() {
		e["this machine's address"] = t.Address.String()
	}
	if t.Member && reader == t.etcdName() {
		owner, _, _ := membership.ReadOwner(ctx, t.Host, t.etcdFlags(ctx).LogDir(t.EtcdDataDir(ctx)))
		if owner != nil {
			e["the member of etcd"] = fmt.Sprintf("%x/%x", owner.Cluster, owner.Member)
		}
	}
	return e
}

// outdatedBy names what has changed since a reader's record was made, "" if it may still be put back.
func (t *Task) outdatedBy(ctx context.Context, reader string) string {
	then, now := readRecord(ctx, t.Host, reader).Epoch, t.epochOf(ctx, reader, t.settingsOf(ctx, reader))
	for _, name := range slices.Sorted(maps.Keys(then)) {
		if now[name] == "" || now[name] == then[name] {
			continue
		}
		if strings.HasPrefix(name, imageOf) {
			// An image that is not here has never run, and may be the very mistake.
			exists, err := t.Runtime.ImageExists(ctx, now[name])
			if err == nil && !exists {
				continue
			}
		}
		return name
	}
	return ""
}
