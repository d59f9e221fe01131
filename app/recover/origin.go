package recover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// openSnapshot opens the snapshot and checks who saved it. Its author chooses the pods and
// files of this machine, and anyone can encrypt for a public key.
func openSnapshot(ctx context.Context, a *app.App, in RestoreInput, notify func(workflow.Event)) (_ *snapshot.Content, byPassphrase bool, _ error) {
	key := sealed.Key{Identities: in.Identities, Encrypted: in.Encrypted}
	if in.Passphrase != nil {
		key.Passphrase = func() (config.Secret, error) { byPassphrase = true; return in.Passphrase() }
	}
	name, _ := a.Hostname() // only to prefer a node
	ctx = workflow.Reporting(ctx, "snapshot", notify, a.Now)
	content, err := snapshot.OpenAny(ctx, a.Host, in.File, key, cmp.Or(in.Config.Node.Name, strings.ToLower(name)))
	if err != nil {
		return nil, false, err
	}
	hasCert, hasKey := content.Authority(in.Pins)
	switch {
	case content.DatabaseOnly && len(in.Pins) > 0:
		err = faults.CodeUnsafe.Fault(in.File+" is a file of etcdctl, which cannot show who saved it", nil,
			"if nobody else could write the file, leave out --ca-cert-hash")
	case content.DatabaseOnly:
		notify(a.Warning(in.File + " is a file of etcdctl: the certificates and keys are this machine's, " +
			"and the flags and volumes are those of the pods of " + content.Node + " in it"))
	case len(in.Pins) == 0 && !byPassphrase:
		notify(a.Warning("anyone who can write to " + s3.Dir(in.File) + " could have made this snapshot; " +
			"to check that your cluster saved it: --ca-cert-hash sha256:…"))
	case len(in.Pins) == 0:
	case !hasCert:
		err = faults.CodeUnsafe.Fault(in.File+" is not of the cluster that --ca-cert-hash names", originOf(ctx, content)).With(
			faults.Say("compare the hash with that in a join command of the cluster"),
			faults.Here.Run("if it is right, use another snapshot", "hactl etcd snapshot list"))
	case !hasKey && !byPassphrase:
		err = faults.CodeUnsafe.Fault(in.File+" does not show that a node of the cluster saved it",
			errors.New("it has the CA's certificate, which is public, but not the CA's key")).With(
			faults.Here.Run("use a snapshot of a node that has the key", "hactl etcd snapshot list"),
			faults.Say("if no node has it, and nobody else could write the file, leave out --ca-cert-hash"))
	}
	if err != nil {
		content.Close()
		return nil, false, err
	}
	return content, byPassphrase, nil
}

// origin is what the files of a control plane say of its cluster. As an error, it is the cause of a refusal.
type origin struct {
	name    string
	ca      string // the hash, "" if there is none
	hasKey  bool   // of that CA
	certDir string
	// saver names the node and the time of a snapshot.
	saver string
}

// readOrigin leaves out what cannot be read.
func readOrigin(ctx context.Context, files host.Files) (o origin) {
	dir := config.DefaultCertsDir
	if c, _ := nodefiles.Cluster(ctx, files, ""); c != nil {
		name, _ := config.LastArg(c.ControllerManager.ExtraArgs, "cluster-name")
		o.name, dir = name.Value, c.CertificatesDir
	}
	o.certDir = dir
	data, _ := files.ReadFile(ctx, path.Join(dir, "ca.crt"))
	if list, err := certs.ParseCerts(data); err == nil {
		o.ca, o.hasKey = certs.Pin(list[0]), nodefiles.Any(ctx, files, path.Join(dir, "ca.key"))
	}
	return o
}

func originOf(ctx context.Context, content *snapshot.Content) (o origin) {
	if files, err := content.Files(ctx); err == nil {
		o = readOrigin(ctx, files)
	}
	o.saver = content.Node + " saved it at " + at(content.Time)
	return o
}

func (o origin) Error() string {
	switch {
	case o.ca == "":
		return o.saver
	case o.name == "":
		return o.saver + ", in the cluster with the CA " + o.ca
	}
	return fmt.Sprintf("%s, in the cluster %q with the CA %s", o.saver, textfile.Foreign(o.name), o.ca)
}

// placesNote lists, for the confirmation, the files that the snapshot puts in unusual places.
func placesNote(b *certarchive.Bundle, ofKubelet []host.Content) (note string) {
	paths := b.Paths()
	for _, f := range ofKubelet {
		if path.Dir(f.Path) != config.KubeletDir {
			paths = append(paths, f.Path)
		}
	}
	for _, file := range paths {
		if nodefiles.MayPlace(file, []string{config.KubernetesDir}) != nil {
			note += fmt.Sprintf("It also writes %q.\n", file)
		}
	}
	return note
}
