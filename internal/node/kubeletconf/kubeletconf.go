// Package kubeletconf reads the effective configuration of this node's kubelet: its command
// line, the file of --config and the drop-ins of --config-dir. It changes nothing.
package kubeletconf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
)

// FlagsFile holds the flags that init and join give the kubelet.
const FlagsFile = config.KubeletDir + "/kubeadm-flags.env"

// dropInDepth is how many levels of --config-dir are read.
const dropInDepth = 8

// Settings are a kubelet's settings, with flags taking precedence over files. Paths are absolute.
type Settings struct {
	Command CommandLine `json:"-"`
	// Files are the configuration files that were read; later ones override earlier ones.
	Files []string `json:"-"`
	// EnvironmentFiles and UnitFiles are the existing files that make up the command line.
	EnvironmentFiles, UnitFiles []string `json:"-"`
	// Unreadable names the files whose settings are missing here, nil if there are none.
	Unreadable error `json:"-"`

	// RootDir, CertDir and Kubeconfig have their usual values if they are not set.
	RootDir, CertDir, Kubeconfig string `json:"-"`

	// The following are zero if they are not set.
	StaticPodPath      string  `json:"staticPodPath"`
	CRISocket          string  `json:"containerRuntimeEndpoint"`
	Address            string  `json:"address"`
	Port               int     `json:"port"`
	TLSCertFile        string  `json:"tlsCertFile"`
	TLSKeyFile         string  `json:"tlsPrivateKeyFile"`
	ServerTLSBootstrap bool    `json:"serverTLSBootstrap"`
	CgroupDriver       string  `json:"cgroupDriver"`
	ResolvConf         *string `json:"resolvConf"`
	FailSwapOn         *bool   `json:"failSwapOn"`
	FailCgroupV1       *bool   `json:"failCgroupV1"`
	HealthPort         *int    `json:"healthzPort"`
	HealthAddress      string  `json:"healthzBindAddress"`

	// The thresholds for evictions, by signal; see Thresholds.
	EvictionHard   map[string]string `json:"evictionHard"`
	EvictionSoft   map[string]string `json:"evictionSoft"`
	MergesEviction bool              `json:"mergeDefaultEvictionSettings"`
}

// Read returns the settings of the running kubelet or, if none runs, of the one that its unit
// would start. If no unit tells, kubeadm's files count. At most 1 MiB of a file is read.
func Read(ctx context.Context, files host.Files) Settings {
	u, err := ReadUnit(ctx, files)
	s := Settings{Command: running(ctx, files), UnitFiles: u.paths(), Unreadable: err}
	if c := u.Command(ctx, files); !c.IsKubelet() || len(c) == 1 {
		u = Unit{Main: []byte(usualUnit)}
	}
	if len(s.Command) <= 1 { // a kubelet without arguments belongs to no cluster
		s.Command = u.Command(ctx, files)
	}
	for _, file := range u.values("EnvironmentFile", nil) {
		if file = strings.TrimPrefix(file, "-"); exists(ctx, files, file) {
			s.EnvironmentFiles = append(s.EnvironmentFiles, file)
		}
	}
	s.readFiles(ctx, files)
	s.applyFlags()
	if s.CRISocket == "" { // kubeadm's own note, which the kubelet does not read
		var instance Settings
		instance.merge(ctx, files, config.KubeletDir+"/instance-config.yaml")
		s.CRISocket = instance.CRISocket
	}
	if path.IsAbs(s.CRISocket) {
		s.CRISocket = "unix://" + s.CRISocket
	}
	return s
}

const usualUnit = `[Service]
EnvironmentFile=` + FlagsFile + `
EnvironmentFile=/etc/default/kubelet
EnvironmentFile=/etc/sysconfig/kubelet
ExecStart=kubelet --config=` + config.KubeletDir + `/config.yaml $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
`

// running returns the command line of the kubelet in the unit's control group (v2 or v1), nil if
// there is none. Other kubelets, such as those in containers, do not count.
func running(ctx context.Context, files host.Files) CommandLine {
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/systemd"} {
		pids, _ := files.ReadHead(ctx, path.Join(root, "system.slice", config.KubeletUnit, "cgroup.procs"), fileLimit)
		for pid := range strings.FieldsSeq(string(pids)) {
			line, _ := files.ReadHead(ctx, path.Join("/proc", pid, "cmdline"), fileLimit)
			if c := CommandLine(strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")); c.IsKubelet() {
				return c
			}
		}
	}
	return nil
}

func (s *Settings) readFiles(ctx context.Context, files host.Files) {
	if file, _ := s.Command.Flag("config"); file != "" {
		file = absolute("/", file)
		s.merge(ctx, files, file)
		for _, p := range []*string{&s.StaticPodPath, &s.TLSCertFile, &s.TLSKeyFile} {
			*p = absolute(path.Dir(file), *p)
		}
	}
	if dir, _ := s.Command.Flag("config-dir"); dir != "" {
		s.mergeDir(ctx, files, absolute("/", dir), dropInDepth)
	}
}

// mergeDir reads the *.conf files in lexical order, also in subdirectories (kubernetes v1.37,
// cmd/kubelet/app/server.go, mergeKubeletConfigurations).
func (s *Settings) mergeDir(ctx context.Context, files host.Files, dir string, depth int) {
	list, _ := files.Stat(ctx, dir)
	for _, name := range list.Names {
		file := path.Join(dir, name)
		switch info, _ := files.Stat(ctx, file); {
		case info.Mode.IsDir() && !info.Link && depth > 1:
			s.mergeDir(ctx, files, file, depth-1)
		case info.Mode.IsRegular() && path.Ext(name) == ".conf":
			s.merge(ctx, files, file)
		}
	}
}

func (s *Settings) merge(ctx context.Context, files host.Files, file string) {
	data, err := files.ReadHead(ctx, file, fileLimit)
	if err == nil {
		err = yaml.Unmarshal(data, s)
	}
	if err == nil {
		s.Files = append(s.Files, file)
	} else if !errors.Is(err, fs.ErrNotExist) {
		s.Unreadable = errors.Join(s.Unreadable, fmt.Errorf("read %s: %w", file, err))
	}
}

func (s *Settings) applyFlags() {
	set := func(to *string, flag string) {
		if value, ok := s.Command.Flag(flag); ok {
			*to = value
		}
	}
	for flag, to := range map[string]*string{
		"root-dir": &s.RootDir, "cert-dir": &s.CertDir, "kubeconfig": &s.Kubeconfig,
		"pod-manifest-path": &s.StaticPodPath, "tls-cert-file": &s.TLSCertFile, "tls-private-key-file": &s.TLSKeyFile,
	} {
		set(to, flag)
		*to = absolute("/", *to)
	}
	s.RootDir = cmp.Or(s.RootDir, config.KubeletDir)
	s.CertDir = cmp.Or(s.CertDir, config.KubeletDir+"/pki") // it does not follow --root-dir
	s.Kubeconfig = cmp.Or(s.Kubeconfig, config.KubernetesDir+"/kubelet.conf")
	set(&s.CRISocket, "container-runtime-endpoint")
	set(&s.Address, "address")
	set(&s.CgroupDriver, "cgroup-driver")
	if file, ok := s.Command.Flag("resolv-conf"); ok {
		s.ResolvConf = &file
	}
	if port, ok := s.Command.Flag("port"); ok {
		s.Port, _ = strconv.Atoi(port)
	}
	if on, ok := s.Command.Flag("rotate-server-certificates"); ok {
		s.ServerTLSBootstrap, _ = strconv.ParseBool(cmp.Or(on, "true"))
	}
}

// ManifestsDir is StaticPodPath, or the usual directory if that is not set.
func (s Settings) ManifestsDir() string { return cmp.Or(s.StaticPodPath, config.ManifestsDir) }

// ClientCert is the file with the client certificate that the kubelet rotates, and its key.
func (s Settings) ClientCert() string { return path.Join(s.CertDir, "kubelet-client-current.pem") }

// SelfSignedCert is the serving certificate that a kubelet creates if it gets no other. The
// kubelet never renews it.
func (s Settings) SelfSignedCert() string { return path.Join(s.CertDir, "kubelet.crt") }

// ServingPair returns the files of the certificate that the kubelet serves, and of its key.
func (s Settings) ServingPair(ctx context.Context, files host.Files) (cert, key string) {
	rotated := path.Join(s.CertDir, "kubelet-server-current.pem")
	switch {
	case s.ServerTLSBootstrap, len(s.Files) == 0 && exists(ctx, files, rotated):
		return rotated, rotated
	case s.TLSCertFile != "" && s.TLSKeyFile != "":
		return s.TLSCertFile, s.TLSKeyFile
	}
	return s.SelfSignedCert(), path.Join(s.CertDir, "kubelet.key")
}

func absolute(dir, file string) string {
	switch {
	case file == "":
		return ""
	case path.IsAbs(file):
		return path.Clean(file)
	}
	return path.Join(dir, file)
}

func exists(ctx context.Context, files host.Files, file string) bool {
	_, err := files.Stat(ctx, file)
	return err == nil
}

// AcceptsSwap reports whether the kubelet starts with swap on.
func (s Settings) AcceptsSwap() bool { return s.isOff("fail-swap-on", s.FailSwapOn) }

// AcceptsCgroupV1 reports whether the kubelet is told to start with cgroup v1.
func (s Settings) AcceptsCgroupV1() bool { return s.isOff("fail-cgroupv1", s.FailCgroupV1) }

func (s Settings) isOff(flag string, field *bool) bool {
	value, set := s.Command.Flag(flag)
	if set {
		on, err := strconv.ParseBool(value)
		return err == nil && !on
	}
	return field != nil && !*field
}

// HealthURL returns where the kubelet reports its health, "" if that is turned off.
func (s Settings) HealthURL() string {
	address, _ := s.Command.Flag("healthz-bind-address")
	port, _ := s.Command.Flag("healthz-port")
	port = cmp.Or(port, strconv.Itoa(*cmp.Or(s.HealthPort, new(10248))))
	if port == "0" {
		return ""
	}
	return "http://" + net.JoinHostPort(cmp.Or(address, s.HealthAddress, "127.0.0.1"), port) + "/healthz"
}
