//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// createdToken has the needed fields of the result of token create.
type createdToken struct {
	Token, Description, JoinCommand, CertificateKey string
	Expires                                         *time.Time
	Usages, Groups                                  []string
}

// tokens creates, lists and deletes bootstrap tokens, and compares the results with
// kubeadm's. It uploads the certificates with a new key, so init's join command for
// control planes does not work afterwards.
func tokens(t *testing.T, cp *nodes.Node) {
	t.Run("Create", func(t *testing.T) { createTokens(t, cp) })
	t.Run("List", func(t *testing.T) { listTokens(t, cp) })
	t.Run("Delete", func(t *testing.T) { deleteTokens(t, cp) })
	t.Run("JoinCommand", func(t *testing.T) { joinCommands(t, cp) })
	t.Run("ControlPlane", func(t *testing.T) { controlPlaneCommand(t, cp) })
	t.Run("User", func(t *testing.T) { userKubeconfig(t, cp) })
}

// created runs token create and returns its result.
func created(t *testing.T, cp *nodes.Node, args ...string) (r createdToken) {
	t.Helper()
	for line := range strings.Lines(ok(t, cp, append([]string{"token", "create", "-o", "json"}, args...)...)) {
		var l struct {
			Type   string
			Result json.RawMessage
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatal(err)
		}
		if l.Type != "result" {
			continue
		}
		if err := json.Unmarshal(l.Result, &r); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// id returns the public part of a token.
func id(token string) string {
	id, _, _ := strings.Cut(token, ".")
	return id
}

func createTokens(t *testing.T, cp *nodes.Node) {
	value := ok(t, cp, "token", "create")
	// The new token works: the API server authenticates it, and nodes can verify
	// the cluster with it.
	// kubectl ignores --token if there is a client certificate, so the kubeconfig has
	// none.
	script := fmt.Sprintf("server=$(KUBECONFIG=/etc/kubernetes/admin.conf kubectl config view --minify -o jsonpath='{.clusters[0].cluster.server}') && "+
		"kubectl --kubeconfig /dev/null --server $server --certificate-authority /etc/kubernetes/pki/ca.crt --token %s auth whoami -o jsonpath='{.status.userInfo.username} {.status.userInfo.groups}'", value)
	who := must(t, cp, "sh", "-c", script)
	if !strings.HasPrefix(who, "system:bootstrap:"+id(value)) || !strings.Contains(who, "system:bootstrappers:kubeadm:default-node-token") {
		t.Errorf("the token's user is %s", who)
	}
	eventually(t, 30*time.Second, "cluster-info to be signed with the token", func() (bool, string) {
		data := kubectl(t, cp, "get", "cm", "cluster-info", "-n", "kube-public", "-o", "jsonpath={.data}")
		return strings.Contains(data, "jws-kubeconfig-"+id(value)), data
	})

	unlimited := created(t, cp, "012345.0123456789abcdef", "--ttl", "0", "--description", "never ends", "--usages", "signing")
	want := createdToken{Token: "012345.0123456789abcdef", Description: "never ends", Usages: []string{"signing"}}
	if diff := cmp.Diff(want, unlimited); diff != "" {
		t.Errorf("token create: -want +got\n%s", diff)
	}
	if data := kubectl(t, cp, "get", "secret", "bootstrap-token-012345", "-n", "kube-system", "-o", "jsonpath={.data}"); strings.Contains(data, "expiration") {
		t.Errorf("a token without an end expires: %s", data)
	}
	if o := hactl(t, cp, "token", "create", "012345.aaaaaaaaaaaaaaaa"); o.code != 1 || !strings.Contains(o.stderr, `"012345" already`) || strings.Contains(o.stderr, "aaaa") {
		t.Errorf("a second token with the same ID: exit code %d\n%s", o.code, o.stderr)
	}
	before := kubectl(t, cp, "get", "secrets", "-n", "kube-system", "-o", "name")
	ok(t, cp, "token", "create", "--dry-run")
	if diff := cmp.Diff(before, kubectl(t, cp, "get", "secrets", "-n", "kube-system", "-o", "name")); diff != "" {
		t.Errorf("the dry run made a token: -before +after\n%s", diff)
	}
}

// listTokens compares the table with kubeadm's, column by column: kubeadm aligns each
// line separately, and the remaining time may change between the two.
func listTokens(t *testing.T, cp *nodes.Node) {
	rows := func(table string) (rows []string) {
		for line := range strings.Lines(table) {
			f := strings.Fields(line)
			rows = append(rows, strings.Join(append(f[:1], f[2:]...), " "))
		}
		return rows
	}
	want := must(t, cp, "env", admin, "kubeadm", "token", "list")
	if diff := cmp.Diff(rows(want), rows(ok(t, cp, "token", "list"))); diff != "" {
		t.Errorf("token list: -kubeadm +hactl\n%s", diff)
	}
}

func deleteTokens(t *testing.T, cp *nodes.Node) {
	value := ok(t, cp, "token", "create")
	for argument, command := range map[string][]string{id(value): {"token", "delete"}, cp.Name(): {"node", "remove"}} {
		if list := ok(t, cp, append(append([]string{"__complete"}, command...), "")...); !strings.Contains(list, argument) {
			t.Errorf("a shell does not complete %s with %s:\n%s", strings.Join(command, " "), argument, list)
		}
	}
	o := hactl(t, cp, "token", "delete", value, "zzzzzz", "012345")
	if want := fmt.Sprintf("bootstrap token %q deleted\nbootstrap token \"012345\" deleted\n", id(value)); o.code != 1 || o.stdout != want || !strings.Contains(o.stderr, "zzzzzz") {
		t.Errorf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	if list := ok(t, cp, "token", "list"); strings.Contains(list, id(value)) || strings.Contains(list, "012345") {
		t.Errorf("the tokens still exist:\n%s", list)
	}
}

// joinCommands compares the commands with kubeadm's, except for the tokens.
func joinCommands(t *testing.T, cp *nodes.Node) {
	hidden := func(command string) string {
		f := strings.Fields(command)
		for i := range f[1:] {
			if f[i] == "--token" {
				f[i+1] = "TOKEN"
			}
		}
		return strings.Join(f[1:], " ")
	}
	want := hidden(must(t, cp, "env", admin, "kubeadm", "token", "create", "--print-join-command"))
	if diff := cmp.Diff(want, hidden(ok(t, cp, "token", "create", "--print-join-command"))); diff != "" {
		t.Errorf("-kubeadm +hactl\n%s", diff)
	}
}

// controlPlaneCommand decrypts the Secret with the key in the command.
func controlPlaneCommand(t *testing.T, cp *nodes.Node) {
	r := created(t, cp, "--control-plane")
	if !strings.HasSuffix(r.JoinCommand, " --control-plane --certificate-key "+r.CertificateKey) || !strings.Contains(r.JoinCommand, " --token "+r.Token+" ") {
		t.Errorf("the command is %s", r.JoinCommand)
	}
	sealed := kubectl(t, cp, "get", "secret", "kubeadm-certs", "-n", "kube-system", "-o", `jsonpath={.data.ca\.key}`)
	if got := strings.TrimSpace(open(t, r.CertificateKey, sealed)); got != must(t, cp, "cat", "/etc/kubernetes/pki/ca.key") {
		t.Error("the decrypted value differs from ca.key")
	}
	// The existing key also works for the next command.
	o := hactl(t, cp, "token", "create", "--print-join-command", "--certificate-key-file", writeKey(t, cp, r.CertificateKey))
	if o.code != 0 || o.stderr != "" || !strings.HasSuffix(strings.TrimSpace(o.stdout), r.CertificateKey) {
		t.Errorf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}

func userKubeconfig(t *testing.T, cp *nodes.Node) {
	conf := ok(t, cp, "kubeconfig", "user", "--client-name", "jane", "--org", "developers", "--validity-period", "1h")
	if err := cp.WriteFile(t.Context(), "/root/jane.conf", []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	who := must(t, cp, "kubectl", "--kubeconfig", "/root/jane.conf", "auth", "whoami", "-o", "jsonpath={.status.userInfo.username} {.status.userInfo.groups}")
	if who != `jane ["developers","system:authenticated"]` {
		t.Errorf("the user is %s", who)
	}
}
