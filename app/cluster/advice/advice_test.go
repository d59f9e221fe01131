package advice_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/internal/faults"
)

const ssh = "hactl cluster ssh "

func origin() advice.Origin {
	return advice.Origin{
		Speaker: "cp-1", ControlPlanes: []string{"cp-1", "cp-2", "cp-3"}, Answers: func(host string) bool { return host != "cp-2" },
	}
}

// TestCommandsIgnoreWording gives each action texts that suggest other hosts and commands.
func TestCommandsIgnoreWording(t *testing.T) {
	const upgrade = " -- hactl upgrade node"
	for name, c := range map[string]struct {
		action faults.Action
		want   []string
	}{
		"ResetSparesTheSurvivor": {faults.ChosenHost.Run("", "hactl reset --force"), []string{ssh + "HOST -- hactl reset --force"}},
		"EachControlPlane": {
			faults.EachControlPlane.Run("", "hactl upgrade node"),
			[]string{ssh + "cp-1" + upgrade, ssh + "cp-2" + upgrade, ssh + "cp-3" + upgrade},
		},
		"NewDiskIsNotAbsent": {
			faults.OtherControlPlane.Run("", "hactl node remove cp-1"), []string{ssh + "cp-3 -- hactl node remove cp-1"},
		},
		"Substitution": {
			faults.Here.Run("", "crictl logs $(crictl ps -q)"), []string{ssh + "cp-1 -- 'crictl logs $(crictl ps -q)'"},
		},
		"Redirection":  {faults.Here.Run("", "echo a >> /etc/hosts"), []string{ssh + "cp-1 -- 'echo a >> /etc/hosts'"}},
		"Named":        {faults.RunOn("a,b", "", "df"), []string{ssh + "a -- df", ssh + "b -- df"}},
		"Many":         {faults.RunOn("a,b,c,d,e,f,g,h", "", "df"), []string{ssh + "a -- df", ssh + "HOST -- df"}},
		"BadName":      {faults.RunOn("a; reboot", "", "df"), []string{ssh + "HOST -- df"}},
		"UnknownPlace": {faults.Place("new").Run("", "df"), []string{ssh + "HOST -- df"}},
		"Role":         {faults.AnyControlPlane.Run("", "kubectl get csr"), []string{ssh + "control-plane -- kubectl get csr"}},
		"Equivalent":   {faults.EachControlPlane.Run("", "hactl node repair"), []string{"hactl cluster repair"}},
		"Diff": {
			faults.Here.Run("", "hactl diff --adopt 'A b'"), []string{"hactl cluster diff --adopt 'A b' --host cp-1"},
		},
		"Lost":               {faults.RemoveLost("", "NAME").GivingUp("cp-2", "cp-3"), []string{"hactl cluster apply --lost cp-2"}},
		"AnsweringIsNotLost": {faults.RemoveLost("", "cp-3"), nil},
		"TwoLines":           {faults.Here.Run("", "df\nreboot"), nil},
		"Words":              {faults.Say(""), nil},
	} {
		for _, text := range []string{"see", "there", "on cp-9", "then on another control plane: hactl reset --force, or"} {
			c.action.Text = text
			fixes := origin().Fixes(faults.Offer(c.action))
			var got []string
			for _, a := range fixes.Commands() {
				got = append(got, a.Command)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("%s with %q: -want +got\n%s", name, text, diff)
			}
			again := advice.Of("cp-9").Fixes(fixes)
			if !slices.Equal(fixes.Texts(), again.Texts()) {
				t.Errorf("%s is rewritten twice: %q", name, again)
			}
		}
	}
}

func TestOperatorsShellExpandsNothing(t *testing.T) {
	for _, script := range []string{"echo $(echo a | cat)", "echo 'ADDRESS api' >> /dev/null", `echo * "a" \!`,
		"true && true", "echo 'a"} {
		out, err := exec.Command("sh", "-c", `hactl() { shift 4; printf %s "$@"; }; `+advice.On("cp-1", script)).Output()
		if err != nil || string(out) != script {
			t.Errorf("%q arrives as %q: %v", script, out, err)
		}
	}
}

func TestOtherFixesKeepTheirWords(t *testing.T) {
	got := origin().Quoted(faults.Words("there: journalctl -u kubelet")).Texts()
	if !slices.Equal(got, []string{"cp-1 says: there: journalctl -u kubelet"}) {
		t.Errorf("got %q", got)
	}
}

func TestWorkerIsNamedAndBounded(t *testing.T) {
	given := []faults.Action{
		faults.RunOn("cp-1", "", "hactl reset --force"), faults.Operator.Run("", "hactl cluster reset"),
		faults.RemoveLost("", "cp-2"),
		faults.Say("wait\nhactl cluster reset"), faults.Here.Run("", strings.Repeat("x", 1<<20)),
	}
	for i := range 1000 {
		given = append(given, faults.Say(fmt.Sprint(i)))
	}
	fixes := advice.Origin{Speaker: "worker-1", Untrusted: true}.Fixes(faults.Offer(given...)).Texts()
	if len(fixes) != 17 { // of the first twenty, four reach beyond the worker, and become one line
		t.Errorf("got %d fixes", len(fixes))
	}
	for _, fix := range fixes {
		if !strings.HasPrefix(fix, "worker-1 says: ") || strings.Contains(fix, "\n") || len(fix) > 4200 {
			t.Errorf("got %.100q", fix)
		}
	}
}

func TestUntrustedHostThatGivesItselfUpChoosesNoCommand(t *testing.T) {
	origin := advice.Origin{Speaker: "worker-1", Untrusted: true}
	for _, place := range []faults.Place{faults.Here, faults.AnyControlPlane, faults.Operator} {
		got := origin.Fixes(faults.Offer(place.Run("", "evil").GivingUp("worker-1"))).Commands()
		if len(got) != 1 || got[0].Command != "hactl cluster apply --lost worker-1" {
			t.Errorf("place %q: %+v", place, got)
		}
	}
}
