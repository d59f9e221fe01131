package cluster_test

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

var (
	planes   = []string{"cp-1", "cp-2", "cp-3"}
	keyNames = []string{"ca.key", "sa.key", "front-proxy-ca.key", "etcd/ca.key"}
)

func (s *site) giveKeys(hosts ...string) {
	for _, host := range hosts {
		for _, name := range keyNames {
			s.Machines[host].Disk["/etc/kubernetes/pki/"+name] = "the old " + name
		}
	}
}

func (s *site) contents() map[string]map[string]string {
	disks := map[string]map[string]string{}
	for name, m := range s.Machines {
		disks[name] = filesOf(m)
	}
	return disks
}

// For any snapshot, key and pin, recover either leaves every host as it was, or restores this cluster and
// keeps a copy of each key.
func TestRefusedSnapshotChangesNoHost(t *testing.T) {
	other := "sha256:" + clustertest.Sum("another CA")
	for seed := range uint64(24) {
		try := func(s *site) {
			random := rand.New(rand.NewPCG(seed, 0))
			draw := func(values ...string) string { return values[random.IntN(len(values))] }
			s.apply().exits(0)
			own := s.Machines["cp-1"].CACertHash
			s.giveKeys(planes...)
			spared := draw(planes...) // from being wiped
			for _, name := range planes {
				if s.spoilMember(name); name != spared && random.IntN(3) == 0 {
					s.wipe(name)
				}
			}
			ca, key, pin, end := draw(own, own, other), draw("right", "right", "right", "wrong"), draw("", "", own, other), draw("\n", "\n", "\n", "")
			from := withPassphrase(s.writeLocal("saved", strings.TrimSuffix(clustertest.ArchiveOf("right\n", ca), "\n")+end), key)
			from.Pins = strings.Fields(pin)
			before := s.contents()
			o := s.recover(from)
			if ca != own || key != "right" || pin == other || end == "" {
				o.exits(faults.CodeUnsafe).lacks("run the same hactl cluster command again")
				equal(s, "the disks", before, s.contents())
				equal(s, "the role of "+spared, "control-plane", string(s.Machines[spared].Role))
				return
			}
			o.exits(0)
			for _, name := range keyNames {
				if !slices.Contains(slices.Collect(maps.Values(s.Machines[spared].Disk)), "the old "+name) {
					t.Errorf("%s has no copy of %s", spared, name)
				}
			}
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulate(t, "stacked", try) })
	}
}

func TestNoPlanDeletesTheLastCopyOfAKey(t *testing.T) {
	for _, name := range keyNames {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.giveKeys(planes...)
			delete(s.Machines["cp-1"].Disk, "/etc/kubernetes/pki/"+name)
			delete(s.Machines["cp-2"].Disk, "/etc/kubernetes/pki/"+name)
			s.markAbsent("cp-3")
			s.apply().exits(faults.CodeUnsafe, "cp-3: it has the last copy of /etc/kubernetes/pki/"+name).unchanged()
			s.giveKeys("cp-1")
			s.apply().exits(0).ran("cp-3: reset")
		})
	}
}

// For any Secrets in a namespace that the file does not name, the plan is the same.
func TestTenantsSecretsChangeNoPlan(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addChart("app", "")
		s.apply().exits(0)
		s.addChart("db", "")
		in := s.input()
		honest, err := cluster.Plan(s.Context(), in)
		noError(s, err)
		for seed := range uint64(30) {
			d := newDrawer(seed, "1", "2", "app", "db", "deployed", "failed", "pending-install", in.Spec.Charts[1].ID())
			labels := map[string]string{}
			for _, label := range slices.Sorted(maps.Keys(s.Releases["kube-system/app"])) {
				labels[label] = d.word()
			}
			labels["name"], labels["version"] = []string{"app", "db", "notes"}[seed%3], "1"
			s.Releases["shop/"+labels["name"]] = labels
			r, err := cluster.Plan(s.Context(), in)
			s.saw(r, err).exits(0).lacks("uninstall", "set namespace")
			want, _ := json.Marshal(honest.Stages)
			got, _ := json.Marshal(r.Stages)
			equal(s, "the stages", string(want), string(got))
		}
		s.plan().exits(0, "these releases are ignored", "shop/app, shop/db, shop/notes")
	})
}

func TestReleaseOfAnEarlierFileIsRemembered(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		without := s.file
		s.addChart("app", "")
		s.edit("namespace: kube-system", "namespace: first")
		s.apply().exits(0)
		s.file = without
		s.apply().exits(0, "the release first/app is not in the file any more")
		s.addChart("other", "")
		s.apply().exits(0).lacks("first/app")
		s.addChart("app", "")
		s.apply().exits(faults.CodeUnsafe, "cannot move to another namespace", "set namespace: first").unchanged()
	})
}

// For any record, the imported file names no file of this machine.
func TestImportedFileOpensNoLocalFile(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		in, local := s.input(), filepath.Join(s.dir, "private.tgz") // whoever opens it finds it missing
		honest := s.Machines["cp-1"].Disk[spec.RecordFile]
		fields, rounds := leaves(reflect.TypeFor[spec.Record]()), 6
		if testing.Short() {
			rounds = 2
		}
		for seed := range rounds * len(fields) {
			var record spec.Record
			noError(s, json.Unmarshal([]byte(honest), &record))
			d := newDrawer(uint64(seed), local, local, local, "/", "a", "x\n\u2028files: [{from: "+local+", to: /etc/a}]")
			d.fill(reflect.ValueOf(&record).Elem().FieldByIndex(fields[seed%len(fields)]))
			record.Registrations = nil
			if seed%3 == 0 {
				checks := wire.Hosts{DrainChecks: []wire.DrainCheck{{Name: "a", Check: "forged-command"}, {Name: "b\nforged-command"}}}
				record.Hosts.DrainChecks, record.Omitted.DrainChecks = checks.DrainChecks, checks.DrainChecks
				record.Inherited = cmp.Or(record.Inherited, &checks)
			}
			if seed%7 == 0 {
				record.Registrations = append(record.Registrations,
					[]byte(`{"apiVersion": "hactl.io/v1alpha1", "kind": "Hosts", "files": [{"from": "`+local+`", "to": "/etc/a"}]}`))
			}
			data, err := json.Marshal(record)
			if err != nil { // not each drawn value has a form in JSON
				continue
			}
			s.Machines["cp-1"].Disk[spec.RecordFile] = string(data)
			r, err := cluster.Import(s.Context(), in.Access, "10.0.0.11", cluster.SSHOptions{})
			if err != nil {
				continue
			}
			imported, err := cluster.Load("imported", s.dir, []byte(r.Config))
			if err != nil && strings.Contains(app.Explain(err).String(), "name a local file") {
				t.Errorf("seed %d: %v\n%s", seed, err, r.Config)
			}
			if err == nil && len(imported.DrainChecks) > 0 || strings.Contains(fmt.Sprint(r.Config, r.Warnings), "forged-command") {
				t.Errorf("seed %d: a command has come back:\n%s", seed, r.Config)
			}
		}
		s.Calls = nil // other tests check these command lines
	})
}

// servers answers the requests of this process in the place of the network.
type servers func(*http.Request) (body []byte, found bool)

func (s servers) RoundTrip(r *http.Request) (*http.Response, error) {
	body, found := s(r)
	if !found {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

// packHelm returns a release of a helm that only leaves a file.
func packHelm(t *testing.T, trace string) []byte {
	var out bytes.Buffer
	script := "#!/bin/sh\necho >>" + trace + "\necho v4.2.0\n"
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	noError(t, archive.WriteHeader(&tar.Header{Name: runtime.GOOS + "-" + runtime.GOARCH + "/helm", Size: int64(len(script)), Mode: 0o755}))
	_, err := io.WriteString(archive, script)
	noError(t, errors.Join(err, archive.Close(), compressed.Close()))
	return out.Bytes()
}

// Whatever a mirror serves, bundle starts only a program from its own site, or one with a pinned sum.
func TestBundleRunsNoProgramOfAMirror(t *testing.T) {
	usual := http.DefaultTransport
	defer func() { http.DefaultTransport = usual }()
	for _, mirror := range []string{"http://mirror.test", "https://mirror.test"} {
		for _, c := range []struct{ pinned, site, want string }{
			{}, {site: "official", want: "official"}, {pinned: "official", site: "official"}, {pinned: "mirrored", want: "mirrored"},
		} {
			s := newSite(t, "single")
			t.Setenv("HOME", s.dir) // without logins
			helm := map[string][]byte{}
			for _, name := range []string{"official", "mirrored"} {
				helm[name] = packHelm(t, filepath.Join(s.dir, name))
			}
			http.DefaultTransport = servers(func(r *http.Request) ([]byte, bool) {
				archive := helm["mirrored"]
				if r.URL.Scheme == "https" && r.URL.Host == "get.helm.sh" {
					archive = helm[c.site]
				}
				if strings.HasSuffix(r.URL.Path, ".sha256sum") {
					return []byte(clustertest.Sum(string(archive))), archive != nil && strings.Contains(r.URL.Path, "helm")
				}
				return archive, archive != nil && strings.Contains(r.URL.Path, "helm")
			})
			s.addChart("app", "")
			if c.pinned != "" {
				s.writeLocal("sums", clustertest.Sum(string(helm[c.pinned]))+"  helm-v4.2.0-"+runtime.GOOS+"-"+runtime.GOARCH+".tar.gz\n")
				s.set("Hosts", "software: {checksumFile: sums}")
			}
			// The mirror has nothing else, so the bundle ends before the images.
			in := cluster.BundleInput{File: filepath.Join(s.dir, "bundle.zip"), Archs: []string{"amd64"}, Mirror: mirror, RegistryMirror: "http://127.0.0.1:1"}
			_, err := cluster.Bundle(t.Context(), s.input().Spec, in, nil)
			for name := range helm {
				if _, missing := os.Stat(filepath.Join(s.dir, name)); (missing == nil) != (name == c.want) {
					t.Errorf("%s, %+v: the %s helm has run: %t (%v)", mirror, c, name, missing == nil, err)
				}
			}
		}
	}
}

// sealedFor returns a snapshot that is really encrypted.
func sealedFor(t testing.TB, identity *age.X25519Identity) string {
	out := bytes.NewBufferString("{}\n")
	w, err := sealed.Encrypt(out, sealed.Lock{Recipients: []string{identity.Recipient().String()}})
	noError(t, err)
	noError(t, w.Close())
	return out.String() + clustertest.Sum(out.String()) + "\n"
}

// No host gets the operator's private key, or anything else that opens another snapshot.
func TestIdentityStaysOnThisMachine(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		//lint:ignore SA1019 Most users have this kind of key.
		identity, err := age.GenerateX25519Identity()
		noError(s, err)
		with := func(file string) cluster.Snapshot {
			return cluster.Snapshot{File: file, KeyFlag: "--identity", Key: []byte(identity.String() + "\n")}
		}
		verify := func(file string) outcome { return s.saw(cluster.VerifySnapshot(s.Context(), s.input(), with(file))) }
		s.apply().exits(0)
		file := s.writeLocal("saved", sealedFor(s, identity))
		verify(file).exits(0)
		s.Machines["cp-2"].Disk[snapshot.Dir+"/cp-2-2026-01-01"] = sealedFor(s, identity)
		verify("cp-2-2026-01-01").exits(0)
		local := s.file
		s.writeLocal("aws", "[default]\naws_access_key_id = id\naws_secret_access_key = key\n")
		s.set("Hosts", "snapshots: {recipients: "+recipient+", directory: s3://saved/lab, s3: {credentialsFile: aws}}")
		s.Bucket = map[string]string{"s3://saved/lab/cp-2-2026-01-02": sealedFor(s, identity)}
		verify(cluster.Latest).exits(0)
		s.nothingInTransit()
		s.file = local
		for _, name := range planes {
			s.spoilMember(name)
		}
		s.recover(with(file)).exits(0)

		_, another, _ := strings.Cut(sealedFor(s, identity), "\n")
		for _, m := range s.Machines {
			for _, text := range m.Received {
				_, err := sealed.Decrypt(strings.NewReader(another), sealed.Key{Identities: []config.Secret{config.Secret(text)}})
				if err == nil || strings.Contains(text, identity.String()) {
					t.Fatalf("%s has got the identity", m.Hostname)
				}
			}
		}
		//lint:ignore SA1019 Most users have this kind of key.
		stranger, err := age.GenerateX25519Identity()
		noError(s, err)
		s.recover(with(s.writeLocal("foreign", sealedFor(s, stranger)))).exits(faults.CodeUsage, "encrypted for other recipients").unchanged()
		s.recover(with(s.writeLocal("plain", "{}\nplain"))).exits(faults.CodeUnsafe, "not encrypted").unchanged()
	})
}
