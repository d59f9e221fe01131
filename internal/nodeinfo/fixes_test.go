package nodeinfo

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/faults"
)

func TestFixesHaveTwoFieldsInJSON(t *testing.T) {
	given := Damage{Kind: KindDisk, Thing: `"fix"`, Condition: Full, Latent: true,
		Fix: faults.Words("make room").With(faults.Here.Look("see", "df"), faults.Say("wait").Then("a while"))}
	const want = `{"kind":"disk","thing":"\"fix\"","condition":"full","fix":["make room","see: df","wait, a while"],` +
		`"actions":[{"text":"see","command":"df","looks":true}],"latent":true}`
	data, err := json.Marshal(given)
	if err != nil || string(data) != want {
		t.Fatalf("got %s, %v", data, err)
	}
	var got Damage
	if err := json.Unmarshal(data, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(given, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestDecodedFixesGetTheirActions(t *testing.T) {
	for _, c := range []struct {
		reason, fields string
		want           faults.Fixes
	}{
		{reason: "a fix needs no action", fields: `"fix":["see: df"]`, want: faults.Words("see: df")},
		{reason: "an action of no fix is left out", fields: `"fix":["wait"],"actions":[{"command":"reboot"}]`, want: faults.Words("wait")},
		{reason: "actions alone are no fixes", fields: `"actions":[{"command":"reboot"}]`},
		{
			reason: "equal texts take their actions in order, whichever field comes first",
			fields: `"actions":[{"command":"df"},{"command":"df","place":"operator"}],"fix":["df","df","df"]`,
			want:   faults.Fixes{faults.Here.Run("", "df"), faults.Operator.Run("", "df"), faults.Say("df")},
		},
	} {
		var got DownHost
		if err := json.Unmarshal([]byte("{"+c.fields+"}"), &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, got.Fix); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}

func TestRewordedFixKeepsItsCommand(t *testing.T) {
	d := DownHost{Host: "a", Fix: faults.Offer(faults.Here.Run("old words", "a && b"))}
	d.Fix[0].Text = "new words"
	const want = `{"host":"a","fix":["new words: a && b"],"actions":[{"text":"new words","command":"a && b"}]}`
	if data, err := d.MarshalJSON(); err != nil || string(data) != want {
		t.Errorf("got %s, %v", data, err)
	}
}
