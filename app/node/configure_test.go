package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

func TestConfigureKubeletFlags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, in := apptest.NewWorld(t), apptest.Input()
		in.Config.Node.KubeletArgs = []config.Arg{{Name: "v", Value: "2"}, {Name: "other", Value: `a"b$c`}}
		_, _, err := w.Init(t.Context(), in, nil)
		must(t, err)
		flags := func() string { return string(w.Read(kubeletconf.FlagsFile)) }
		w.Host.HandleService(config.KubeletUnit, func(host.ServiceAction) error {
			if strings.Contains(flags(), "--wrong") {
				return errors.New("it has exited")
			}
			return nil
		})
		var values nodeinfo.Values
		configure := func(text string, want ...string) error {
			t.Helper()
			in, err := ReadSettings([]byte(text))
			must(t, err)
			r, err := Configure(t.Context(), &app.App{Ports: w.Ports()}, in, apptest.Silent)
			if err == nil && !cmp.Equal(strings.Join(want, ", "), strings.Join(r.Changes, ", ")) {
				t.Errorf("%s changes %q, want %q", text, r.Changes, want)
			}
			if err == nil {
				values = r.Values
			}
			return err
		}
		joined := flags()
		must(t, configure(`kubeletFlags: [--v=2, '--other=a"b$c']`))
		refused(t, configure(`kubeletFlags: [--v=2, '--other=a"b$c', --wrong=1]`), faults.CodeFailed, "")
		refused(t, configure("criSocket: unix:///run/crio.sock"), faults.CodeUnsafe, "")
		if flags() != joined {
			t.Errorf("the flags are %s, want %s", flags(), joined)
		}

		w.File(kubeletconf.FlagsFile, strings.Replace(joined, "--v=2", "--v=2 --manual=1", 1), 0o600)
		must(t, configure("kubeletFlags: [--v=4]", "the kubelet's --other", "the kubelet's --v"))
		if want := (nodeinfo.Values{"the kubelet's --other": {From: `a"b$c`}, "the kubelet's --v": {From: "2", To: "4"}}); !cmp.Equal(values, want) {
			t.Errorf("the values are %v, want %v", values, want)
		}
		must(t, configure("kubeletFlags: [--v=4]"))
		if got := flags(); !strings.Contains(got, "--manual=1 --v=4") || strings.Contains(got, "--other") {
			t.Errorf("the flags are %s", got)
		}
	})
}

// TestConfigureMonthsAfterAnInterruption: the flags of the interrupted run count as the working ones, and as hactl's own.
func TestConfigureMonthsAfterAnInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		_, _, err := w.Init(t.Context(), apptest.Input(), nil)
		must(t, err)
		flags := func() string { return string(w.Read(kubeletconf.FlagsFile)) }
		first, interrupt := context.WithCancel(t.Context())
		w.Host.HandleService(config.KubeletUnit, func(host.ServiceAction) error {
			if first.Err() == nil || strings.Contains(flags(), "--wrong") {
				interrupt()
				return errors.New("it has exited")
			}
			return nil
		})
		configure := func(ctx context.Context, text string) error {
			in, err := ReadSettings([]byte(text))
			must(t, err)
			_, err = Configure(ctx, &app.App{Ports: w.Ports()}, in, apptest.Silent)
			return err
		}
		if err := configure(first, "kubeletFlags: [--v=4]"); err == nil {
			t.Fatal("the first run was not interrupted")
		}
		time.Sleep(90 * 24 * time.Hour)
		refused(t, configure(t.Context(), "kubeletFlags: [--v=4, --wrong=1]"), faults.CodeFailed, "")
		if got := flags(); !strings.Contains(got, "--v=4") || strings.Contains(got, "--wrong") {
			t.Errorf("after the rollback, the flags are %s", got)
		}
		must(t, configure(t.Context(), "kubeletFlags: [--v=4, --max-pods=50]"))
		journal, err := nodefiles.ReadJournal(t.Context(), w.Host)
		must(t, err)
		if !strings.Contains(journal.KubeletFlags, "--v=4") {
			t.Errorf("the journal has %s, and the file %s", journal.KubeletFlags, flags())
		}
	})
}

func TestReadSettingsRefuses(t *testing.T) {
	for text, want := range map[string]string{
		" \n":                            "are empty",
		"sysctl: {vm.swappiness: 1}":     `unknown field "sysctl"`,
		"proxy: http://a:password@b":     "a wrong type",
		"```yaml\nmodules: [nfs]\n```\n": "line 1 is a Markdown code fence",
		"modules:\n\t- nfs\n":            "correct line 2",
	} {
		_, err := ReadSettings([]byte(text))
		fault, is := errors.AsType[*faults.Fault](err)
		if !is {
			t.Fatalf("%q: %v", text, err)
		}
		if said := fault.Error() + strings.Join(fault.Fixes.Texts(), " "); !strings.Contains(said, want) || strings.Contains(said, "password") {
			t.Errorf("%q: %s; want %q", text, said, want)
		}
	}
}
