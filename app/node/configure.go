package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/proxyenv"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/node/kubelet"
)

// ConfigureInput is what Configure needs from its caller.
type ConfigureInput struct {
	DryRun bool

	settings nodeinfo.Settings
}

var unknownField = regexp.MustCompile(`unknown field "\w{1,40}"`)

// ReadSettings decodes and validates the input of Configure, in YAML or JSON.
func ReadSettings(data []byte) (in ConfigureInput, err error) {
	const fix = "see the fields: hactl help hosts.md"
	if data = textfile.Decode(data); len(bytes.TrimSpace(data)) == 0 {
		return in, faults.CodeUsage.Fault("the settings are empty", nil, "to undo all that hactl has set, write: {}")
	}
	if err := yaml.UnmarshalStrict(data, &in.settings); err != nil { // whose text may quote a password
		if field := unknownField.FindString(err.Error()); field != "" {
			return in, faults.CodeUsage.Fault("the settings have the "+field, nil, fix)
		}
		return in, faults.CodeUsage.Fault("the settings are not YAML, or have a wrong type", nil, kubeadm.YAMLAdvice(data, err), fix)
	}
	if err := in.settings.Validate(); err != nil {
		return in, faults.CodeUsage.Fault("the settings are not valid", err, fix)
	}
	return in, nil
}

// ProxyEnviron returns the variables of the input's proxy, which the installation of packages needs.
func (in ConfigureInput) ProxyEnviron() []string { return prepare.ProxyEnviron(in.settings.Proxy) }

// HostProxy returns the variables of the proxy that Configure has given this machine.
func HostProxy(ctx context.Context, a *app.App) []string { return proxyenv.Read(ctx, a.Host) }

// ConfigureResult is the result of Configure.
type ConfigureResult nodeinfo.Configured

// Text writes the result for people.
func (r *ConfigureResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, note := range r.Notes {
		p.Line("note: %s", note)
	}
	switch list := strings.Join(r.Changes, ", "); {
	case list == "":
		p.Line("This machine has the settings already.")
	case r.DryRun:
		p.Line("This would change: %s", list)
	default:
		p.Line("Changed: %s", list)
	}
	return p.Err
}

// Configure gives this machine its settings. It changes nothing if one of them is known not to work.
func Configure(ctx context.Context, a *app.App, in ConfigureInput, notify func(workflow.Event)) (*ConfigureResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl node configure")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s, r := inspect(ctx, m), &ConfigureResult{Changes: []string{}, DryRun: in.DryRun}
	c := &prepare.Configuration{Task: s.preparation(ctx), Settings: &in.settings}
	if err := c.Load(ctx); err != nil {
		return nil, err
	}
	parts := c.Parts()
	if s.joined() {
		if r.OldPatches, err = s.compareJoin(ctx, c); err != nil {
			return nil, err
		}
		parts = append(parts, s.kubeletPart(ctx, c))
	} else if in.settings.Address != "" { // it will be a node
		c.Role, c.Socket = prepare.Worker, cmp.Or(in.settings.CRISocket, c.Socket)
	}
	parts = slices.DeleteFunc(parts, func(p prepare.Part) bool { return slices.Contains(in.settings.Keep, p.Name) })
	for _, p := range parts {
		differences, err := p.Differences(ctx)
		if err != nil {
			return nil, err
		}
		r.Changes = append(r.Changes, differences...)
		if len(differences) > 0 {
			r.Parts = append(r.Parts, p.Name)
		}
		r.Disruptive = r.Disruptive || len(differences) > 0 && (p.Harmless == nil || !p.Harmless(ctx))
	}
	r.Values = maps.Clone(c.Values)
	if r.Notes = slices.Clone(c.Notes); in.DryRun {
		return r, nil
	}
	m.OpenRuntime(c.Socket)
	c.Runtime = m.Runtime
	list := configurePhases(parts)
	return r, workflow.Run(ctx, list, c, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now})
}

func configurePhases(parts []prepare.Part) []workflow.Phase[prepare.Configuration] {
	list := []workflow.Phase[prepare.Configuration]{{
		Name: "record", Title: "record what hactl sets", Hidden: true,
		Apply: func(ctx context.Context, c *prepare.Configuration) error {
			if slices.Contains(c.Settings.Keep, nodeinfo.PartRegistries) {
				return c.Save(ctx)
			}
			if err := c.OwnRegistries(ctx); err != nil {
				return err
			}
			return c.Save(ctx)
		},
	}}
	for _, p := range parts {
		list = append(list, workflow.Phase[prepare.Configuration]{
			Name: p.Name, Title: p.Title,
			Observe: func(ctx context.Context, _ *prepare.Configuration) (workflow.State, error) {
				differences, err := p.Differences(ctx)
				return workflow.DoneIf(len(differences) == 0, err)
			},
			Apply: func(ctx context.Context, _ *prepare.Configuration) error { return p.Apply(ctx) },
		})
	}
	return append(list, workflow.Phase[prepare.Configuration]{
		Name: "forget", Title: "forget what hactl no longer sets", Hidden: true,
		Apply: func(ctx context.Context, c *prepare.Configuration) error {
			c.Record.KubeletFlags = flagNames(c.Settings.KubeletFlags)
			return c.Save(ctx)
		},
	})
}

func flagNames(flags []string) (names []string) {
	for _, f := range flags {
		names = append(names, kubelet.FlagName(f))
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// flagValue returns the values of a flag, with commas between them.
func flagValue(flags []string, name string) string {
	var values []string
	for _, flag := range flags {
		if value, found := strings.CutPrefix(flag, "--"+name+"="); found {
			values = append(values, value)
		}
	}
	return strings.Join(values, ",")
}

func (s *survey) joined() bool {
	return !s.Unfinished && (s.Role == nodeinfo.ControlPlane || s.Role == nodeinfo.Worker)
}

// preparation returns the task for the software of this machine as it is, without a runtime.
func (s *survey) preparation(ctx context.Context) *prepare.Task {
	t := &prepare.Task{Host: s.m.Host, Arch: s.Arch, Programs: s.m.Programs, Role: prepare.Role(s.Role), Socket: cri.DefaultSocket}
	if s.joined() {
		t.Socket = cmp.Or(config.SocketURL(kubeletconf.Read(ctx, s.m.Host).CRISocket), t.Socket)
	}
	return t
}

// compareJoin refuses another runtime than the node has joined with, and reports other patches.
func (s *survey) compareJoin(ctx context.Context, c *prepare.Configuration) (oldPatches bool, _ error) {
	short := strings.NewReplacer("///var/run/", "///run/").Replace
	if want := c.Settings.CRISocket; want != "" && short(want) != short(c.Socket) {
		return false, faults.CodeUnsafe.Fault("it has joined with the runtime at "+c.Socket+", not "+want,
			errors.New("a node cannot change its runtime"), "set criSocket back", "to change a node, apply it with absent: true, and add it again")
	}
	journal, err := nodefiles.ReadJournal(ctx, s.m.Host)
	if err != nil || journal == nil || c.Settings.PatchesDir == "" {
		return false, err
	}
	now, unusable := claim.ReadPatches(ctx, s.m.Host, c.Settings.PatchesDir, journal)
	return unusable != nil || !maps.Equal(now.Files, journal.Patches), nil
}

func (s *survey) kubeletPart(ctx context.Context, c *prepare.Configuration) prepare.Part {
	var usual config.Init
	usual.Default()
	_ = yaml.Unmarshal([]byte(s.text(ctx, config.KubeletDir+"/config.yaml")), &usual.Cluster.Kubelet) // for another health port
	change := &kubelet.FlagChange{
		Task: &kubelet.Task{
			Host: s.m.Host, Cluster: &usual.Cluster, Node: &usual.Node, Dir: config.KubeletDir,
			Healthy: s.m.Healthy, HealthLimit: usual.Timeouts.Kubelet,
		},
		Wanted: c.Settings.KubeletFlags, Owned: c.Record.KubeletFlags, Address: c.Settings.Address,
	}
	return prepare.Part{
		Name: nodeinfo.PartKubelet, Title: "change the kubelet's flags, and restart it",
		Differences: func(ctx context.Context) (list []string, _ error) {
			due, edited, err := change.Compare(ctx)
			present := kubelet.ParseFlags(s.text(ctx, kubeletconf.FlagsFile))
			for _, name := range due {
				setting := "the kubelet's --" + name
				list = append(list, setting)
				c.Values.Note(setting, flagValue(present, name), flagValue(change.Wanted, name))
			}
			for _, name := range edited {
				c.Notes = append(c.Notes, "the kubelet's --"+name+" was changed manually, and stays; see there: hactl diff")
			}
			if len(list) == 0 && change.Interrupted(ctx) {
				list = []string{"the kubelet's flags"}
			}
			return list, err
		},
		Apply: func(ctx context.Context) error {
			due, _, err := change.Compare(ctx)
			c.Record.KubeletFlags = slices.Concat(change.Owned, due)
			if err := cmp.Or(err, c.Save(ctx)); err != nil {
				return err
			}
			if err = change.Apply(ctx); err != nil && !change.Interrupted(ctx) { // it is rolled back
				c.Record.KubeletFlags = change.Owned
				err = errors.Join(err, c.Save(ctx))
			}
			return err
		},
	}
}
