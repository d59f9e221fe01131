package cluster

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/health"
)

// reportDefaults says which defaults the cluster lacks, although nobody has chosen that.
func reportDefaults(status *health.Status, s *spec.Spec, seen *observe.Examination) {
	reportRenewal(status, s, seen)
	reportOpenTunnels(status, seen)
	reportPolicies(status, s)
	isChosen := s.Cluster.SecretsEncryption != config.Unset || s.Cluster.WantsEncryption() || status.Encryption != ""
	if defaults.Encryption.Decide(defaults.Situation{Origin: status.Origin, IsChosen: isChosen}) == defaults.Advise {
		status.Advice = status.Advice.And("Secrets are not encrypted in the datastore; set secretsEncryption to true or false in the file")
	}
}

// reportPolicies weighs what the cluster has against the file, which a node does not know.
func reportPolicies(status *health.Status, s *spec.Spec) {
	state := netpolicy.State(status.NetworkPolicies)
	isUnchosen := func(f faults.Finding) bool { return f.Code == faults.PoliciesUnchosen }
	unchosen := slices.IndexFunc(status.Findings, isUnchosen)
	isUnprotected := state != "" && state != netpolicy.On && status.PolicyEnforcer == ""
	switch wish := s.NetworkPolicies; {
	case wish == config.On && isUnprotected:
		f := faults.Finding{Code: faults.ProtectionOff, Thing: "NetworkPolicies", What: "NetworkPolicies are not enforced"}
		if unchosen >= 0 {
			f = status.Findings[unchosen]
		}
		f.Fix = faults.Words("enforce them, as the file says, with a new bundle if the hosts are offline: hactl cluster apply")
		status.Findings = append(slices.DeleteFunc(status.Findings, isUnchosen), f)
		status.Healthy = false
	case wish == config.Off && state == netpolicy.On:
		status.Advice = status.Advice.And("the cluster enforces NetworkPolicies; to end that, as the file says: hactl cluster apply")
	case wish == config.Off && state == netpolicy.Unset && unchosen >= 0:
		status.Advice = status.Advice.And(status.Findings[unchosen].What + "; to record the file's choice: hactl cluster apply")
		status.Findings = slices.DeleteFunc(status.Findings, isUnchosen)
		status.Healthy = len(status.Findings) == 0
	}
}

func reportRenewal(status *health.Status, s *spec.Spec, seen *observe.Examination) {
	hasExternalCA := slices.ContainsFunc(s.Present(spec.ControlPlane), func(h spec.Host) bool {
		f := seen.Hosts[h.Name]
		return f != nil && f.Defaults[defaults.Renewal.Name] == nodeinfo.DefaultUnsuited
	})
	isChosen := s.Cluster.RenewCertificates != config.Unset || hasExternalCA
	isAskedFor := s.Cluster.RenewCertificates == config.On
	lacking := map[defaults.Verdict][]string{}
	var stopped []string
	for _, h := range s.Present(spec.ControlPlane, spec.Etcd, spec.Worker) {
		f := seen.Hosts[h.Name]
		if f == nil || f.Role == nodeinfo.None {
			continue
		}
		state := f.Defaults[defaults.Renewal.Name]
		if state == nodeinfo.DefaultFailed {
			finding := autorenew.NotInstalled(h.Name)
			finding.Fix = faults.Words("try again, and see why it fails: hactl cluster apply")
			status.Findings, status.Healthy = append(status.Findings, finding), false
			continue
		}
		verdict := defaults.Renewal.Decide(defaults.Situation{Origin: status.Origin, IsChosen: isChosen, State: state})
		if isAskedFor && state == nodeinfo.DefaultStopped {
			stopped = append(stopped, h.Name)
		}
		if isAskedFor && h.Role == spec.Etcd && !state.HasUnit() { // nodes get it from the configuration
			verdict = defaults.Apply
		}
		lacking[verdict] = append(lacking[verdict], h.Name)
	}
	advise := func(hosts []string, fix string) {
		if len(hosts) > 0 {
			status.Advice = status.Advice.And("no timer renews the certificates of " + report.Names(hosts, report.Most) + "; " + fix)
		}
	}
	advise(stopped, "to start it, run there: systemctl enable --now "+defaults.Renewal.Timer)
	advise(lacking[defaults.Apply], "to install it: hactl cluster apply")
	advise(lacking[defaults.Advise], "set renewCertificates to true or false in the file")
}
