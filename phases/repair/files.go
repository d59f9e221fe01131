package repair

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/lbfiles"
)

// examineFiles returns one finding for each damaged file, or pair of certificate and key.
func (t *Task) examineFiles(ctx context.Context, files []File) (list findings) {
	lost := map[string]bool{}
	for _, f := range files {
		v := t.judge(ctx, f)
		renewedTogether := lost[f.Partner] && f.Remedy != nodeinfo.Copy
		followsCertificate := f.Path == t.Kubelet.Kubeconfig && lost[t.Kubelet.ClientCert()]
		if v.condition == "" || renewedTogether || followsCertificate || v.condition == nodeinfo.Missing && t.namedByMistake(ctx, f) {
			continue
		}
		found := t.found(nodeinfo.KindFile, f.Path, v.condition)
		if v.why != "" {
			found.Evidence = []string{v.why}
		}
		if v.condition == nodeinfo.WrongMode {
			found.with(nodeinfo.SetMode, func(ctx context.Context) error { return t.setMode(ctx, f) })
			if f.Form == Program {
				found.breaking(f.Readers...)
			}
		} else {
			lost[f.Path] = true
			found.Doubtful = f.Doubtful && v.condition == nodeinfo.Missing && !t.exists(ctx, nodeinfo.IncomingDir+f.Path)
			t.prescribe(ctx, found.breaking(f.Readers...), f)
		}
		list.add(found)
	}
	return list
}

// prescribe gives the finding of a file its remedies, or says what the user can do.
func (t *Task) prescribe(ctx context.Context, found *finding, f File) {
	write := func(ctx context.Context) error { return t.rewrite(ctx, f) }
	t.prescribeCopy(ctx, found, f)
	if f.isSetting() {
		t.prescribeSettings(ctx, found, f)
	}
	switch {
	case found.Condition == nodeinfo.NotYetValid:
		found.orRun("set this machine's clock", "timedatectl")
	case found.Condition == nodeinfo.Expired && f.Form == Authority:
		found.orElse("follow these steps: hactl help certificate-renewal.md if-all-certificates-have-expired")
	case f.Remedy == nodeinfo.Copy && t.isBeingRotated(ctx, f.Path):
		found.orElse("the CA is being rotated; copy the file from a host that is at the same stage").
			orLook("see the stages", "hactl certs rotate-ca --status")
	case f.Form == KubeletCertificate:
		t.prescribeKubeletCertificate(ctx, found)
	case f.Remedy == nodeinfo.Copy:
		t.prescribeShared(ctx, found, f)
	case f.Remedy == nodeinfo.Rebuild:
		found.with(f.Remedy, func(ctx context.Context) error { return t.discard(ctx, f) })
	case f.Remedy == nodeinfo.Download:
		found.with(f.Remedy, func(ctx context.Context) error { return t.download(ctx, f) })
	case f.Path == units.Program, f.Path == units.Dir+updateService, f.Path == units.Dir+updateTrigger:
		found.with(f.Remedy, func(ctx context.Context) error {
			return errors.Join(t.moveAside(ctx, f.Path), t.UpdateServices(ctx))
		})
	case f.Remedy == nodeinfo.Write && f.isSetting():
		found.with(f.Remedy, func(ctx context.Context) error { return t.rewriteSettings(ctx, f) }).
			orElse("correct the file, or restore it from a backup, and repair again")
	case f.Remedy == nodeinfo.Write, f.Remedy == nodeinfo.Issue:
		found.with(f.Remedy, write)
	case f.Remedy == nodeinfo.EtcdClient:
		found.with(f.Remedy, nil).orAct(faults.Action{
			Text: "get a new one from your etcd; on an etcd host of hactl", Command: "hactl etcd credentials export", Place: faults.AnyEtcdHost,
		})
	case f.Remedy == nodeinfo.Balance && len(lbfiles.Servers([]byte(t.text(ctx, f.Path)))) > 0 && strings.HasSuffix(t.text(ctx, f.Path), "\n"):
		found.orElse("correct the file, and repair again") // it was edited, and a new one would lose that
	case f.Remedy != "":
		// The command that writes it refuses a file that it does not recognize.
		var makeWay cure
		if t.exists(ctx, f.Path) {
			makeWay = func(ctx context.Context) error { return t.moveAside(ctx, f.Path) }
		}
		found.with(f.Remedy, makeWay).orElse(f.Fix...)
		if f.Remedy == nodeinfo.Schedule {
			found.orRun("with the same flags as before", "hactl etcd snapshot schedule enable")
		}
	default:
		found.orElse(f.Fix...)
	}
	if f.Action.Command != "" {
		found.orAct(f.Action)
	}
}

// prescribeShared takes a shared file from another host. Only a public part may be derived here.
func (t *Task) prescribeShared(ctx context.Context, found *finding, f File) {
	incoming := nodeinfo.IncomingDir + f.Path
	var install cure
	if t.exists(ctx, incoming) {
		install = func(ctx context.Context) error { return t.installShared(ctx, f, []byte(t.text(ctx, incoming))) }
	}
	found.with(nodeinfo.Copy, install)
	if data := t.derive(ctx, f); data != nil {
		found.with(nodeinfo.Write, func(ctx context.Context) error { return t.installShared(ctx, f, data) })
	}
	found.orElse("copy "+f.Path+" from another control plane or etcd host, or from a backup, to "+incoming).
		orRun("then run there", "hactl node repair")
}

// derive returns the cluster's CA from a kubeconfig, or a public key from its private key; else nil.
func (t *Task) derive(ctx context.Context, f File) []byte {
	if f.Form == PublicKey {
		key, err := certs.ParseKey([]byte(t.text(ctx, f.Partner)))
		if err != nil {
			return nil
		}
		data, _ := certs.EncodePublicKey(key.Public())
		return data
	}
	if f.Path != t.pki("ca.crt") {
		return nil
	}
	for _, file := range []string{t.Kubelet.Kubeconfig, nodefiles.Conf("admin.conf"), nodefiles.Conf("scheduler.conf")} {
		conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
		if err == nil && conf.Cluster != nil && t.judgeData(ctx, f, conf.Cluster.CertificateAuthorityData).condition == "" {
			return conf.Cluster.CertificateAuthorityData
		}
	}
	return nil
}

// installShared writes a shared file, unless it is damaged or belongs to another cluster.
func (t *Task) installShared(ctx context.Context, f File, data []byte) error {
	if v := t.judgeData(ctx, f, data); v.condition != "" {
		return faults.CodeUnsafe.Fault("the copy cannot be used: "+v.why, nil)
	}
	if f.Form == Authority && !t.signedHere(ctx, f, data) {
		return faults.CodeUnsafe.Fault("the copy has signed none of this machine's certificates, so it is of another cluster", nil)
	}
	if key, err := certs.ParseKey([]byte(t.text(ctx, f.Partner))); err == nil && f.Form != PrivateKey && !hasKey(publicKeys(data), key) {
		return faults.CodeUnsafe.Fault("the copy does not belong to "+f.Partner, nil)
	}
	return t.replace(ctx, f, host.Content{Path: f.Path, Data: data})
}

// signedHere reports whether a CA is the issuer of this machine's certificates, if any can be read.
func (t *inspector) signedHere(ctx context.Context, f File, ca []byte) bool {
	issuers, _ := certs.ParseCerts(ca)
	issued := map[string][]string{
		t.pki("ca.crt"):             {t.Kubelet.ClientCert(), t.pki("apiserver.crt")},
		t.pki("front-proxy-ca.crt"): {t.pki("front-proxy-client.crt")},
		t.pki("etcd/ca.crt"):        {t.pki("etcd/peer.crt"), t.pki("apiserver-etcd-client.crt")},
	}
	readable := false
	for _, file := range issued[f.Path] {
		chain, _ := certs.ParseCerts([]byte(t.text(ctx, file)))
		for _, c := range chain {
			readable = true
			if slices.ContainsFunc(issuers, func(ca *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil }) {
				return true
			}
		}
	}
	return !readable
}

func (t *Task) setMode(ctx context.Context, f File) error {
	info, err := t.Host.Stat(ctx, f.Path)
	if err != nil {
		return err
	}
	mode := f.Mode
	if f.Form == Text && f.Remedy == nodeinfo.Configure { // it may hold a password
		mode &= info.Mode.Perm() | 0o600
	}
	if err := t.Host.Chown(ctx, f.Path, info.Owner, mode); err != nil {
		return err
	}
	return t.Written(ctx)
}

// render returns the right content of a file, and of those that change with it.
func (t *Task) render(ctx context.Context, f File) ([]host.Content, error) {
	if f.Want != nil {
		return []host.Content{{Path: f.Path, Data: f.Want}}, nil
	}
	return t.Render(ctx, f)
}

func (t *Task) rewrite(ctx context.Context, f File) error {
	contents, err := t.render(ctx, f)
	if err != nil {
		return err
	}
	if err := t.replace(ctx, f, contents...); err != nil {
		return err
	}
	if f.Path == IdentityKey {
		return t.MarkNode(ctx)
	}
	return nil
}

// replace writes files, keeps what they had, and notes that the readers of f must restart.
func (t *Task) replace(ctx context.Context, f File, contents ...host.Content) error {
	if err := t.markOutdated(ctx, f.Readers...); err != nil {
		return err
	}
	for _, c := range contents {
		if err := t.keepCopy(ctx, c.Path); err != nil {
			return err
		}
		mode := f.Mode
		if c.Path != f.Path {
			mode = map[bool]fs.FileMode{true: 0o644, false: 0o600}[path.Ext(c.Path) == ".crt"]
		}
		if err := t.write(ctx, f, c, mode); err != nil {
			return fmt.Errorf("write %s: %w", c.Path, err)
		}
	}
	return t.afterWrite(ctx, f.Path)
}

func (t *Task) afterWrite(ctx context.Context, file string) error {
	if isUnitFile(file) {
		return t.Host.Services().Reload(ctx)
	}
	return t.Written(ctx)
}

func (t *Task) write(ctx context.Context, f File, c host.Content, mode fs.FileMode) error {
	if f.Form == Manifest {
		return t.writeManifest(ctx, f.Readers[0], c)
	}
	if info, err := t.Host.Stat(ctx, c.Path); err == nil && info.Mode.IsRegular() {
		return t.Host.ReplaceFiles(ctx, c) // which keeps a link, the owner and the mode
	}
	if err := t.moveAside(ctx, c.Path); err != nil {
		return err
	}
	if mode&0o004 != 0 {
		if err := t.Host.Mkdir(ctx, path.Dir(c.Path), 0o755); err != nil {
			return err
		}
	}
	return t.Host.WriteFile(ctx, c.Path, c.Data, mode)
}

// discard moves aside a file that its program writes again by itself.
func (t *Task) discard(ctx context.Context, f File) error {
	if err := t.markOutdated(ctx, f.Readers...); err != nil {
		return err
	}
	if f.Partner != "" {
		if err := t.moveAside(ctx, f.Partner); err != nil {
			return err
		}
	}
	return t.moveAside(ctx, f.Path)
}

func (t *Task) download(ctx context.Context, f File) error {
	if err := t.moveAside(ctx, f.Path); err != nil {
		return err
	}
	return t.Download(ctx, f.Path)
}

// suffix is in the name of everything that this run moves aside.
func (t *Task) suffix() string { return "before-repair-" + t.began.UTC().Format("20060102-150405") }

// keptPath returns an unused place for the old content of a file. Like the backups of an upgrade, it
// is where hactl reset --cleanup-tmp-dir finds it.
func (t *Task) keptPath(ctx context.Context, file string) (string, error) {
	dir := path.Join(config.KubernetesDir, "tmp", "hactl-"+t.suffix())
	kept := path.Join(dir, file)
	for n := 2; slices.Contains(t.names(ctx, path.Dir(kept)), path.Base(kept)); n++ {
		kept = fmt.Sprintf("%s.%d", path.Join(dir, file), n)
	}
	t.noteKept(dir)
	return kept, t.Host.Mkdir(ctx, path.Dir(kept), 0o700)
}

func (t *Task) noteKept(place string) {
	if !slices.Contains(t.Kept, place) {
		t.Kept = append(t.Kept, place)
	}
}

// keepCopy saves the content of a regular file, if there is one.
func (t *Task) keepCopy(ctx context.Context, file string) error {
	_, err := t.keep(ctx, file)
	return err
}

// keep is keepCopy, and returns the path of the copy, or "".
func (t *Task) keep(ctx context.Context, file string) (string, error) {
	info, err := t.Host.Stat(ctx, file)
	if err != nil || !info.Mode.IsRegular() {
		return "", nil
	}
	data, err := t.Host.ReadFile(ctx, file)
	if err != nil {
		return "", err
	}
	kept, err := t.keptPath(ctx, file)
	if err != nil {
		return "", err
	}
	return kept, t.Host.WriteFile(ctx, kept, data, 0o600)
}

// moveAside takes a file, a link or a directory out of its place, if there is one.
func (t *Task) moveAside(ctx context.Context, file string) error {
	if !slices.Contains(t.names(ctx, path.Dir(file)), path.Base(file)) {
		return nil
	}
	info, _ := t.Host.Stat(ctx, file) // a link may lead nowhere
	if info.Mode.IsDir() || info.Size > textLimit {
		// It stays on its file system, under a name that programs ignore.
		kept := path.Join(path.Dir(file), "."+path.Base(file)+"."+t.suffix())
		t.noteKept(kept)
		return t.Host.Rename(ctx, file, kept)
	}
	kept, err := t.keptPath(ctx, file)
	if err != nil {
		return err
	}
	if err := t.Host.Rename(ctx, file, kept); !errors.Is(err, syscall.EXDEV) {
		return err
	}
	if err := t.keepCopy(ctx, file); err != nil {
		return err
	}
	return t.Host.Remove(ctx, file)
}

// Shared returns the intact files of which other hosts have the same content.
func (t *Task) Shared(ctx context.Context) (list []string) {
	for _, f := range t.sharedFiles(ctx) {
		f.Optional = false
		if c := t.judge(ctx, f).condition; c == "" || c == nodeinfo.WrongMode {
			list = append(list, f.Path)
		}
	}
	return list
}
