package page

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// text returns what a name leads to, or "".
func text(name, section string) string {
	name, section = Locate(name, section)
	p, _ := Find(name)
	found, _ := p.Part(section)
	return found
}

// Each file of testdata has a line for each page of a release, with the names of its sections.
func TestReleasedNamesStillLeadSomewhere(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no release is recorded: %v", err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(data)) {
			names := strings.Fields(line)
			for _, section := range append(names[1:], "") {
				if text(names[0], section) == "" {
					t.Errorf("%s: %s %s leads nowhere: add it to moved.txt", file, names[0], section)
				}
			}
		}
	}
}

func TestReleasedCitationsLeadToTheirSubject(t *testing.T) {
	for citation, subject := range map[string]string{
		"cluster.md all-control-planes-are-lost":                  "--allow-existing-etcd-data",
		"cluster.md nodes-use-an-old-address":                     "hactl node refresh",
		"cluster.md the-endpoint-is-lost":                         "ip address add",
		"cluster.md":                                              "hosts[].role",
		"cluster-hosts.md":                                        "kubeletFlags",
		"move-etcd.md take-over-a-cluster-of-kubespray":           "etcd: {local: {}}",
		"external-etcd.md":                                        "systemctl disable --now hactl-etcd.service",
		"recovery.md":                                             "hactl recover --snapshot",
		"security.md a-compromised-host":                          "rotate the CA",
		"certificate-renewal.md":                                  "hactl certs renew etcd-ca",
		"certificate-renewal.md if-all-certificates-have-expired": "hactl certs renew all",
		"load-balancer.md":                                        "create role hactl-lb",
		"troubleshooting.md if-a-repair-is-not-enough":            "hactl reset --force",
	} {
		name, section, _ := strings.Cut(citation, " ")
		if !strings.Contains(text(name, section), subject) {
			t.Errorf("%s does not mention %q", citation, subject)
		}
	}
}

func TestFormerNamesHideNoCurrentOnes(t *testing.T) {
	for line := range strings.Lines(moved) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		name, section, _ := strings.Cut(strings.Fields(line)[0], "#")
		p, exists := Find(name)
		if _, has := p.Part(section); exists && has {
			t.Errorf("%s %s exists, but moved.txt redirects it", name, section)
		}
		if text(name, section) == "" {
			t.Errorf("this line of moved.txt leads nowhere: %s", line)
		}
	}
}
