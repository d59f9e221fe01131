package repair

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"debug/elf"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/lbfiles"
)

// verdict is the zero value for a file that can do its job.
type verdict struct {
	condition nodeinfo.Condition
	why       string
}

func cutOff(why string) verdict  { return verdict{nodeinfo.CutOff, why} }
func corrupt(why string) verdict { return verdict{nodeinfo.Corrupt, why} }

// judge examines the content of a file, and then its mode.
func (t *Task) judge(ctx context.Context, f File) verdict {
	info, err := t.Host.Stat(ctx, f.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !f.Optional:
		return verdict{condition: nodeinfo.Missing}
	case err != nil, isMask(info): // a masked unit is reported as a service
		return verdict{}
	case !info.Mode.IsRegular():
		return corrupt("it is not a regular file")
	case info.Size == 0:
		return verdict{nodeinfo.Empty, "last written at " + stamp(info.Changed)}
	}
	v := t.judgeContent(ctx, f, info)
	if v.condition == nodeinfo.CutOff || v.condition == nodeinfo.Corrupt {
		v.why += fmt.Sprintf("; it has %d bytes, last written at %s", info.Size, stamp(info.Changed))
	}
	if v.condition != "" {
		return v
	}
	return judgeMode(f, info.Mode.Perm())
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func isMask(info host.Info) bool { return info.Link && info.Mode&fs.ModeCharDevice != 0 }

// judgeMode accepts whatever an administrator may have chosen, such as a group that reads a key.
func judgeMode(f File, mode fs.FileMode) verdict {
	secret := slices.Contains([]Form{PrivateKey, Kubeconfig, KubeletCertificate, Keyring}, f.Form) || f.Path == nodefiles.KineSettings
	var why string
	switch {
	case mode&0o002 != 0:
		why = "every user can change it"
	case secret && mode&0o004 != 0:
		why = "every user can read the secret in it"
	case mode&0o400 == 0:
		why = "its owner cannot read it"
	case f.Form == Program && mode&0o100 == 0:
		why = "it is not executable"
	default:
		return verdict{}
	}
	return verdict{nodeinfo.WrongMode, fmt.Sprintf("its mode is %04o: %s", mode, why)}
}

func (t *Task) judgeContent(ctx context.Context, f File, info host.Info) verdict {
	switch f.Form {
	case Program:
		return t.judgeProgram(ctx, f.Path, info.Size)
	case Kubeconfig:
		return t.judgeKubeconfig(ctx, f.Path)
	}
	data, err := t.Host.ReadHead(ctx, f.Path, textLimit)
	if err != nil || len(data) == textLimit {
		return verdict{}
	}
	return t.judgeData(ctx, f, data)
}

func (t *Task) judgeData(ctx context.Context, f File, data []byte) verdict {
	text := bytes.TrimSpace(data)
	switch {
	case len(text) == 0:
		return verdict{nodeinfo.Empty, "it has only white space"}
	case bytes.ContainsRune(data, 0):
		return corrupt("it has zero bytes in its text, as after a power failure")
	case len(text) < len(bytes.TrimSpace(f.Want)) && bytes.HasPrefix(f.Want, text):
		return cutOff("it is only the beginning of what hactl writes")
	}
	switch f.Form {
	case Authority, Certificate, KubeletCertificate, KubeletServing:
		return t.judgeCertificate(ctx, f, data)
	case PrivateKey:
		return t.judgeKey(ctx, f, data)
	case PublicKey:
		_, err := certs.ParsePublicKeys(data)
		return unparsed(data, err)
	case Keyring:
		return judgeKeyring(data)
	case Manifest:
		return judgeManifest(data)
	case KubeletConfig:
		return judgeKubeletConfig(f.Path, data)
	case KubeletFlags:
		return judgeVariables(data)
	case Unit:
		return judgeUnit(data)
	case BalancerConfig:
		return judgeBalancer(f.Path, data)
	case SandboxConfig:
		if bytes.HasPrefix(data, []byte("# Written")) && !sandboxSetting.Match(data) {
			return cutOff("it names no sandbox image")
		}
	case Journal:
		var record nodefiles.Record
		if yaml.Unmarshal(data, &record) != nil || record.Version == 0 {
			return corrupt("it is not as hactl writes it")
		}
	case JSON:
		if !json.Valid(data) {
			return corrupt("it is not JSON")
		}
	}
	return verdict{}
}

var sandboxSetting = regexp.MustCompile(`sandbox *= *["'].+["']`)

// unparsed judges a PEM file by the error of its parser, which never quotes a key.
func unparsed(data []byte, err error) verdict {
	switch {
	case err == nil:
		return verdict{}
	case bytes.Count(data, []byte("-----BEGIN")) > bytes.Count(data, []byte("-----END")):
		return cutOff("a PEM block has no end")
	}
	return corrupt(textfile.Foreign(err.Error()))
}

func (t *Task) judgeCertificate(ctx context.Context, f File, data []byte) verdict {
	list, err := nodecerts.Parse(data)
	if err != nil {
		return unparsed(data, err)
	}
	keyData := data
	if f.Form != KubeletCertificate {
		keyData = []byte(t.text(ctx, f.Partner))
	}
	key, err := certs.ParseKey(keyData)
	switch {
	case err != nil && f.Form == KubeletCertificate:
		return unparsed(data, err)
	case err == nil && f.Form != Authority && !certs.SamePublicKey(key.Public(), list[0].PublicKey):
		return corrupt("it does not belong to its key")
	case f.Form == KubeletServing:
		return verdict{}
	case f.Form == Certificate && t.isOfAnotherCluster(ctx, list[0]):
		return corrupt("its issuer has the name of this cluster's CA, but another key")
	}
	return t.judgeDates(nodecerts.InEffect(list, t.Now()))
}

// isOfAnotherCluster accepts a certificate from a CA with another name, which its clients may trust.
func (t *Task) isOfAnotherCluster(ctx context.Context, c *x509.Certificate) (other bool) {
	for _, name := range []string{"ca", "front-proxy-ca", "etcd/ca"} {
		issuers, _ := certs.ParseCerts([]byte(t.text(ctx, t.pki(name+".crt"))))
		for _, ca := range issuers {
			if !bytes.Equal(ca.RawSubject, c.RawIssuer) {
				continue
			}
			if c.CheckSignatureFrom(ca) == nil {
				return false
			}
			key, err := certs.ParseKey([]byte(t.text(ctx, t.pki(name+".key"))))
			other = other || err == nil && certs.SamePublicKey(key.Public(), ca.PublicKey)
		}
	}
	return other && !t.rotating(ctx)
}

func (t *inspector) judgeDates(c *x509.Certificate) verdict {
	switch now := t.Now(); {
	case now.After(c.NotAfter):
		return verdict{nodeinfo.Expired, "the certificate expired at " + stamp(c.NotAfter)}
	case now.Add(time.Minute).Before(c.NotBefore):
		return verdict{nodeinfo.NotYetValid, "the certificate begins at " + stamp(c.NotBefore) + ", and the clock says " + stamp(now)}
	}
	return verdict{}
}

// judgeKey blames a shared key that does not fit its public half, which others have a copy of. For
// any other pair, judgeCertificate blames the certificate.
func (t *Task) judgeKey(ctx context.Context, f File, data []byte) verdict {
	if f.Path == IdentityKey { // certs.ParseKey accepts only the algorithms of Kubernetes
		if !bytes.HasSuffix(bytes.TrimSpace(data), []byte("-----END PRIVATE KEY-----")) {
			return cutOff("a PEM block has no end")
		}
		return verdict{}
	}
	key, err := certs.ParseKey(data)
	if err != nil {
		return unparsed(data, err)
	}
	known := publicKeys([]byte(t.text(ctx, f.Partner)))
	if f.Remedy == nodeinfo.Copy && len(known) > 0 && !hasKey(known, key) && !t.rotating(ctx) {
		return corrupt("it does not belong to " + f.Partner)
	}
	return verdict{}
}

// publicKeys returns those in a file of certificates or of public keys.
func publicKeys(data []byte) (keys []crypto.PublicKey) {
	list, err := certs.ParseCerts(data)
	if err != nil {
		keys, _ = certs.ParsePublicKeys(data)
	}
	for _, c := range list {
		keys = append(keys, c.PublicKey)
	}
	return keys
}

func hasKey(list []crypto.PublicKey, key crypto.Signer) bool {
	return slices.ContainsFunc(list, func(public crypto.PublicKey) bool { return certs.SamePublicKey(key.Public(), public) })
}

func (t *Task) rotating(ctx context.Context) bool {
	return t.pending(ctx).Of(state.CARotation, state.KeySwitch) != nil
}

func judgeKeyring(data []byte) verdict {
	ring, err := atrest.Decode(data)
	if err != nil {
		return corrupt("it is not a complete EncryptionConfiguration")
	}
	if whole := bytes.TrimSpace(ring.Encode()); len(bytes.TrimSpace(data)) < len(whole) && bytes.HasPrefix(whole, bytes.TrimSpace(data)) {
		return cutOff("it is only the beginning of what hactl writes")
	}
	return verdict{}
}

func (t *inspector) judgeKubeconfig(ctx context.Context, file string) verdict {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
	if errors.Is(err, nodefiles.ErrNotKubeconfig) {
		return corrupt("it is not a kubeconfig")
	}
	if err != nil {
		return verdict{}
	}
	if conf.Usable() != nil || conf.Cluster.Server == "" {
		return cutOff("it names no cluster and user")
	}
	if file == t.Kubelet.Kubeconfig && conf.Cluster.TLSServerName == "" && t.isLocalBalancer(ctx, conf.Cluster.Server) {
		return corrupt("it lacks the tls-server-name that the local balancer needs") // as a kubelet writes it from a loan
	}
	user := conf.User
	if user.Token != "" || user.TokenFile != "" || user.Exec != nil || user.AuthProvider != nil || user.Username != "" {
		return verdict{} // only the API server can judge these
	}
	if own := t.Kubelet.ClientCert(); user.ClientCertificate == own && user.ClientKey == own {
		return verdict{} // that file is judged by itself
	}
	pair, problems := keypair.OfUser(ctx, t.Host, path.Dir(file), user)
	switch {
	case errors.Is(problems, fs.ErrPermission):
		return verdict{}
	case len(problems) > 0 || pair.Cert == nil || pair.Key == nil:
		return cutOff("its user lacks a complete certificate and key")
	case !certs.SamePublicKey(pair.Key.Public(), pair.Cert.PublicKey):
		return corrupt("its certificate does not belong to its key")
	}
	return t.judgeDates(pair.Cert)
}

func judgeManifest(data []byte) verdict {
	pod := &corev1.Pod{}
	err := yaml.Unmarshal(data, pod)
	if err != nil {
		return corrupt("it is not the manifest of a pod" + parserSays[corev1.Pod](data, err))
	}
	if lacks := incomplete(pod); lacks != "" {
		return cutOff("it lacks " + lacks)
	}
	return verdict{}
}

// incomplete names what a manifest lacks to run a component, "" if it lacks nothing.
func incomplete(pod *corev1.Pod) string {
	if len(pod.Spec.Containers) == 0 || pod.Spec.Containers[0].Image == "" || pod.Spec.Containers[0].Name == "" {
		return "a container with an image"
	}
	if !pod.Spec.HostNetwork {
		return "hostNetwork"
	}
	for _, mount := range pod.Spec.Containers[0].VolumeMounts {
		if !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name }) {
			return "the volume " + textfile.Foreign(mount.Name)
		}
	}
	return ""
}

func judgeKubeletConfig(file string, data []byte) verdict {
	var k kubeletconfig.KubeletConfiguration
	err := yaml.Unmarshal(data, &k)
	if err != nil {
		return corrupt("it is not a KubeletConfiguration" + parserSays[kubeletconfig.KubeletConfiguration](data, err))
	}
	if path.Base(file) != "config.yaml" {
		if k.ContainerRuntimeEndpoint == "" {
			return cutOff("it lacks containerRuntimeEndpoint")
		}
		return verdict{}
	}
	// hactl and kubeadm sort the fields, and write both of these even if they are zero.
	generated := bytes.Contains(data, []byte("\ncpuManagerReconcilePeriod: ")) && !bytes.Contains(data, []byte("#"))
	if k.Kind != "KubeletConfiguration" || generated && k.StaticPodPath == "" && !bytes.Contains(data, []byte("\nvolumeStatsAggPeriod: ")) {
		return cutOff("its last settings are missing")
	}
	return verdict{}
}

// judgeVariables judges an environment file with one quoted variable.
func judgeVariables(data []byte) verdict {
	text := strings.NewReplacer(`\\`, "", `\"`, "").Replace(commentLine.ReplaceAllString(string(data), ""))
	if !strings.Contains(text, "=") || strings.Count(text, `"`)%2 == 1 {
		return cutOff("its variable has no end")
	}
	return verdict{}
}

// judgeUnit judges one that package units has rendered. The last section of most is Install.
func judgeUnit(data []byte) verdict {
	text := strings.TrimSpace(string(data))
	once := strings.Contains(text, "\nType=oneshot\n")
	_, wantedBy, _ := strings.Cut(text, "\nWantedBy=")
	if once && !bytes.HasSuffix(data, []byte("\n")) || !once && !strings.Contains(wantedBy, ".target") {
		return cutOff("its last settings are missing")
	}
	return verdict{}
}

func judgeBalancer(file string, data []byte) verdict {
	if lbfiles.OriginOf(data) == lbfiles.Own {
		return verdict{}
	}
	unclosed := bytes.Count(data, []byte("{")) > bytes.Count(data, []byte("}"))
	lacksEnd := file == keepalivedFile && !bytes.Contains(data, []byte("virtual_ipaddress")) ||
		file == haproxyFile && (len(lbfiles.Servers(data)) == 0 || !bytes.HasSuffix(data, []byte("\n")))
	if unclosed || lacksEnd {
		return cutOff("its last settings are missing")
	}
	return verdict{}
}

// judgeProgram reads only the headers, because running each program would make status slow.
func (t *inspector) judgeProgram(ctx context.Context, file string, size int64) verdict {
	head, err := t.Host.ReadHead(ctx, file, len(elf.ELFMAG))
	if err != nil || bytes.HasPrefix(head, []byte("#!")) {
		return verdict{}
	}
	if string(head) != elf.ELFMAG {
		return corrupt("it is not a program")
	}
	content, err := t.Host.Open(ctx, file)
	if err != nil {
		return verdict{}
	}
	defer content.Close()
	program, err := elf.NewFile(content)
	if err != nil {
		return cutOff("its headers lead beyond its end")
	}
	for _, segment := range program.Progs {
		if end := segment.Off + segment.Filesz; end > uint64(size) {
			return cutOff(fmt.Sprintf("it needs at least %d bytes", end))
		}
	}
	return verdict{}
}
