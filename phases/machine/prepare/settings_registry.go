package prepare

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	releases "github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/registryconf"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	hostsDir    = registryconf.Dir
	defaultHost = "_default"
	caName      = "hactl-ca.crt"
)

// hostsFiles returns the files that containerd reads for each pull from a registry (containerd
// v2.4.2, docs/hosts.md). The CAs come first, because the others refer to them.
func (c *Configuration) hostsFiles(ctx context.Context) (files []configFile, _ error) {
	s := c.Settings
	ours := c.ownsContainerd(ctx) || c.usesContainerd() && strings.HasPrefix(c.text(ctx, containerdConfig), packagedHeader)
	namesDir := c.usesContainerd() && strings.Contains(c.text(ctx, containerdConfig), hostsDir)
	use := c.registryUse(ctx)
	reads := ours || namesDir || use.Reads
	if len(s.Registries) > 0 && !reads && strings.Contains(c.Socket, "crio") {
		return nil, faults.CodeUnsafe.Fault("hactl sets registries only for containerd", nil,
			"for CRI-O, write them to /etc/containers/registries.conf.d, and remove registries from the file")
	}
	if len(s.Registries) > 0 && !reads && use.Ignored != "" {
		return nil, faults.CodeUnsafe.Fault("registries would have no effect", nil, use.Ignored)
	}
	if len(s.Registries) > 0 && !reads {
		return nil, faults.CodeUnsafe.Fault("the container runtime does not read "+hostsDir+", so registries would have no effect", nil,
			"in "+containerdConfig+", in the table that ends with registry, set: config_path = '"+hostsDir+"'", "then: systemctl restart containerd")
	}
	var fallback []string
	if s.RegistryMirror != "" {
		fallback = []string{s.RegistryMirror}
	}
	var hosts []configFile
	for _, r := range s.Registries {
		if r.CA != "" {
			files = append(files, configFile{path.Join(hostsDir, r.Name, caName), r.CA, 0o644})
		}
		if len(r.Mirrors) == 0 && hostOf(s.RegistryMirror) != r.Name { // containerd then ignores defaultHost
			r.Mirrors = fallback
		}
		hosts = append(hosts, c.hostsFile(r))
	}
	if f := c.hostsFile(nodeinfo.Registry{Name: defaultHost, Mirrors: fallback}); fallback != nil && c.managesMirror(ctx, ours, f) {
		hosts = append(hosts, f)
	}
	for _, f := range hosts {
		if have := c.text(ctx, f.path); have != "" && !strings.HasPrefix(have, header) && !strings.HasPrefix(have, settingsHeader) {
			return nil, faults.CodeUnsafe.Fault(f.path+" has other settings already", nil, "remove that file, or the registry from the cluster's file")
		}
	}
	if len(hosts) > 0 && use.Ignored != "" {
		c.noteOnce(use.Ignored)
	}
	return append(files, hosts...), nil
}

// registryUse asks containerd only if there are settings that it could ignore.
func (c *Configuration) registryUse(ctx context.Context) registryconf.Use {
	hasSettings := len(c.Settings.Registries) > 0 || c.Settings.RegistryMirror != ""
	if !hasSettings || !c.usesContainerd() {
		return registryconf.Use{}
	}
	return registryconf.Ask(ctx, c.Host, c.find(ctx, "containerd"))
}

func (c *Configuration) noteOnce(note string) {
	if !slices.Contains(c.Notes, note) {
		c.Notes = append(c.Notes, note)
	}
}

// managesMirror leaves the mirror of all registries to the user of another runtime, and to one who
// has edited what node prepare wrote.
func (c *Configuration) managesMirror(ctx context.Context, ours bool, f configFile) bool {
	have, simple := c.text(ctx, f.path), len(c.Settings.Registries) == 0
	edited := strings.Count(strings.TrimSuffix(have, wholePath), "\n") != 3 || !strings.HasPrefix(have, header)
	switch {
	case !simple || slices.Contains(c.Record.RegistryFiles, f.path):
		return true
	case ours && (have == "" || !edited):
		return true
	case !strings.Contains(have, fmt.Sprintf("%q", c.Settings.RegistryMirror)):
		c.noteOnce("software.registryMirror is not applied, because the container runtime keeps its own configuration")
	}
	return false
}

func hostOf(server string) string {
	u, err := url.Parse(server)
	if err != nil {
		return ""
	}
	return u.Host
}

// hostsFile relies on Settings.Validate: for ASCII, Go's quoting is that of TOML.
func (c *Configuration) hostsFile(r nodeinfo.Registry) configFile {
	access := func(r nodeinfo.Registry, indent, table string) (text string) {
		if r.CA != "" {
			text = fmt.Sprintf("%sca = %q\n", indent, path.Join(hostsDir, r.Name, caName))
		}
		if r.Login != "" { // which containerd also sends to the registry's token server
			text += fmt.Sprintf("[%sheader]\n  Authorization = %q\n", table, "Basic "+base64.StdEncoding.EncodeToString([]byte(r.Login)))
		}
		return text
	}
	f := configFile{path.Join(hostsDir, r.Name, "hosts.toml"), settingsHeader + access(r, "", ""), 0o600}
	if r.Name == defaultHost { // as node prepare writes it
		f.text = header
	}
	for _, mirror := range r.Mirrors {
		f.text += mirrorTable(mirror) + access(c.Settings.Registry(hostOf(mirror)), "  ", fmt.Sprintf("host.%q.", mirror))
	}
	return f
}

// registryChanges returns the wanted files, and without a text the recorded ones that are not.
func (c *Configuration) registryChanges(ctx context.Context) (wanted, obsolete []configFile, err error) {
	wanted, err = c.hostsFiles(ctx)
	for _, file := range slices.Backward(c.Record.RegistryFiles) {
		if strings.HasPrefix(file, hostsDir+"/") && !slices.ContainsFunc(wanted, func(f configFile) bool { return f.path == file }) {
			obsolete = append(obsolete, configFile{path: file})
		}
	}
	return wanted, obsolete, err
}

func (c *Configuration) registryDifferences(ctx context.Context) (list []string, _ error) {
	wanted, obsolete, err := c.registryChanges(ctx)
	if err == nil {
		err = c.checkLogins(ctx, wanted)
	}
	for _, f := range append(c.outdated(ctx, wanted), obsolete...) {
		name := strings.Replace("registry "+path.Base(path.Dir(f.path)), defaultHost, "mirror", 1)
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
		c.Values.Note(name, mirrorsIn(c.text(ctx, f.path)), mirrorsIn(f.text))
	}
	return list, err
}

var mirrorHeading = regexp.MustCompile(`(?m)^\[host\."([^"]+)"\]$`)

// mirrorsIn returns the mirrors of a hosts.toml, with commas between them.
func mirrorsIn(file string) string {
	var mirrors []string
	for _, heading := range mirrorHeading.FindAllStringSubmatch(file, -1) {
		mirrors = append(mirrors, heading[1])
	}
	return strings.Join(mirrors, ",")
}

// loginsSince is the first containerd that gives a login in hosts.toml to a registry's token server
// (containerd/containerd, commit 10b4eb4a9).
const loginsSince = "v2.1.0"

var loginLine = regexp.MustCompile(`(?m)^  Authorization = .*$`)

// checkLogins refuses a new login that containerd would not use with most registries. One that the
// machine has already gets a note: it may be for a registry without a token server.
func (c *Configuration) checkLogins(ctx context.Context, wanted []configFile) error {
	if !slices.ContainsFunc(c.Settings.Registries, func(r nodeinfo.Registry) bool { return r.Login != "" }) {
		return nil
	}
	binary := c.find(ctx, "containerd")
	if binary == "" {
		return nil
	}
	version := c.versionOf(ctx, binary)
	if version == "" || !releases.Older(version, loginsSince) {
		return nil
	}
	why := "containerd " + version + " does not send logins to token servers, such as those of Docker Hub, GHCR, Harbor and GitLab"
	for _, f := range wanted {
		if loginLine.MatchString(f.text) && !loginLine.MatchString(c.text(ctx, f.path)) {
			return faults.CodePreflight.Fault("the login for "+path.Base(path.Dir(f.path))+" would be ignored", errors.New(why),
				"first update containerd to "+loginsSince+" or later, in a run without that loginFile",
				"or leave out loginFile, and give the pods imagePullSecrets")
		}
	}
	c.noteOnce(why)
	return nil
}

// OwnRegistries adds the wanted files to Record, also those that are right already.
func (c *Configuration) OwnRegistries(ctx context.Context) error {
	wanted, err := c.hostsFiles(ctx)
	for _, f := range wanted {
		if !slices.Contains(c.Record.RegistryFiles, f.path) {
			c.Record.RegistryFiles = append(c.Record.RegistryFiles, f.path)
		}
	}
	return err
}

func (c *Configuration) applyRegistries(ctx context.Context) error {
	wanted, obsolete, err := c.registryChanges(ctx)
	if err != nil {
		return err
	}
	if err := c.sync(ctx, append(wanted, obsolete...)...); err != nil {
		return err
	}
	for _, f := range obsolete {
		// Even an empty directory would hide defaultHost.
		if dir, err := c.Host.Stat(ctx, path.Dir(f.path)); err == nil && len(dir.Names) == 0 {
			if err := c.Host.Remove(ctx, path.Dir(f.path)); err != nil {
				return err
			}
		}
		c.Record.RegistryFiles = slices.DeleteFunc(c.Record.RegistryFiles, func(file string) bool { return file == f.path })
	}
	return c.Save(ctx)
}
