package nodeinfo

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// SettingsFile lists what node configure has set on a machine.
const SettingsFile = "/var/lib/hactl/settings.json"

// Settings is the input of hactl node configure. It may have passwords.
type Settings struct {
	Sysctls  map[string]string `json:"sysctls,omitempty"`
	Modules  []string          `json:"modules,omitempty"`
	Packages []string          `json:"packages,omitempty"`
	// RegistryMirror is asked first for the images of registries that have no mirrors of their own.
	RegistryMirror string     `json:"registryMirror,omitempty"`
	Registries     []Registry `json:"registries,omitempty"`
	Proxy          *Proxy     `json:"proxy,omitempty"`
	// KubeletFlags have the form --NAME=VALUE. Address is the value of --node-ip if they have none.
	KubeletFlags []string `json:"kubeletFlags,omitempty"`
	Address      string   `json:"address,omitempty"`

	// Keep names the parts that stay as they are.
	Keep []string `json:"keep,omitempty"`

	// CRISocket and PatchesDir are only compared with what the node has joined with.
	CRISocket  string `json:"criSocket,omitempty"`
	PatchesDir string `json:"patchesDir,omitempty"`
}

// The parts of Settings, besides PartKubelet.
const (
	PartProxy      = "proxy"
	PartPackages   = "packages"
	PartModules    = "modules"
	PartSysctls    = "sysctls"
	PartRegistries = "registries"
)

// Registry says how a registry is reached.
type Registry struct {
	// Name is HOST or HOST:PORT.
	Name    string   `json:"name"`
	Mirrors []string `json:"mirrors,omitempty"`
	// CA is in PEM, and Login has the form USER:PASSWORD.
	CA    string `json:"ca,omitempty"`
	Login string `json:"login,omitempty"`
}

// Proxy is an HTTP proxy.
type Proxy struct {
	URL     string   `json:"url"`
	NoProxy []string `json:"noProxy,omitempty"`
	// Peers are further exceptions for hactl itself. They change with the hosts, so the container
	// runtime does without them: it would have to restart.
	Peers []string `json:"peers,omitempty"`
}

// Configured is the result of hactl node configure.
type Configured struct {
	// Changes name the settings that differed, without their values.
	Changes []string `json:"changes"`
	// Values has the old and the new value of some of these changes, by the same names. It has no secrets.
	Values Values `json:"values,omitempty"`
	// Parts are the codes of the parts to which these settings belong, such as PartKubelet.
	Parts []string `json:"parts,omitempty"`
	// Disruptive says that one of them can affect running pods.
	Disruptive bool `json:"disruptive,omitempty"`
	// OldPatches says that the node has other patches than PatchesDir.
	OldPatches bool `json:"oldPatches,omitempty"`
	// Notes name what differs, and is left alone.
	Notes  []string `json:"notes,omitempty"`
	DryRun bool     `json:"dryRun,omitempty"`
}

// PartKubelet is the code of the kubelet's flags in Configured.Parts.
const PartKubelet = "kubelet"

// Empty reports whether there is nothing to set.
func (s *Settings) Empty() bool {
	return len(s.Sysctls)+len(s.Modules)+len(s.Packages)+len(s.RegistryMirror)+len(s.Registries)+len(s.KubeletFlags) == 0 && s.Proxy == nil
}

// Registry returns the entry with a name, or the zero value.
func (s *Settings) Registry(name string) Registry {
	if i := slices.IndexFunc(s.Registries, func(r Registry) bool { return r.Name == name }); i >= 0 {
		return s.Registries[i]
	}
	return Registry{}
}

// Form is what a value must look like, so that it stays text wherever it is written.
type Form struct {
	pattern func() *regexp.Regexp
	name    string
}

// newForm compiles the pattern when it is needed, because most commands check no setting.
func newForm(pattern, name string) Form {
	return Form{sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) }), name}
}

// The forms of the settings.
var (
	SysctlKey    = newForm(`^[a-z]+([./][\w:@+][\w:@+-]{0,63}){1,8}$`, "the name of a sysctl, such as vm.max_map_count")
	SysctlValue  = newForm(`^[!-~]([ \t!-~]{0,254}[!-~])?$`, "one line of at most 256 ASCII characters, without blanks around it")
	ModuleName   = newForm(`^\w[\w-]{0,54}$`, "the name of a kernel module")
	PackageName  = newForm(`^[a-zA-Z0-9][\w+.-]{0,126}[\w+]$`, "the name of a package, without a version")
	RegistryName = newForm(`^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?(:\d{1,5})?$`, "a registry's HOST or HOST:PORT, such as docker.io")
	Exception    = newForm(`^[\w.*:\[][\w.:/\[\]-]{0,252}$`, "one host, domain, address or network")
	kubeletFlag  = newForm(`^--\w[\w.-]*=\PC*$`, "one flag of the kubelet with its value")
)

// Check returns an error that says what the value should be.
func (f Form) Check(value string) error {
	if f.pattern().MatchString(value) {
		return nil
	}
	return fmt.Errorf("%.80q is not %s", value, f.name)
}

// CheckURL returns an error, without the text, unless that is an HTTP or HTTPS URL.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	special := func(r rune) bool { return r <= ' ' || r > unicode.MaxASCII || strings.ContainsRune(`'"\`, r) }
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.ContainsFunc(text, special) {
		return errors.New("is not an HTTP or HTTPS URL in ASCII, without blanks and quotes")
	}
	return nil
}

// Validate returns an error for each value that does not have its form.
func (s *Settings) Validate() error {
	var problems []error
	check := func(field string, form func(string) error, values ...string) {
		for _, value := range values {
			if err := form(value); err != nil {
				problems = append(problems, fmt.Errorf("%s: %w", field, err))
			}
		}
	}
	for key, value := range s.Sysctls {
		check("sysctls", SysctlKey.Check, key)
		check("sysctls", SysctlValue.Check, value)
	}
	check("modules", ModuleName.Check, s.Modules...)
	check("packages", PackageName.Check, s.Packages...)
	check("kubeletFlags", kubeletFlag.Check, s.KubeletFlags...)
	if s.Address != "" {
		check("address", Exception.Check, s.Address)
	}
	for _, r := range s.Registries {
		check("registries.name", RegistryName.Check, r.Name)
		check("registries.mirrors", CheckURL, r.Mirrors...)
	}
	if s.RegistryMirror != "" {
		check("registryMirror", CheckURL, s.RegistryMirror)
	}
	if p := s.Proxy; p != nil {
		check("proxy.url", CheckURL, p.URL)
		check("proxy.noProxy", Exception.Check, slices.Concat(p.NoProxy, p.Peers)...)
	}
	return errors.Join(problems...)
}
