package member

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/templates/staticpod"
)

// versionTag matches the versions from outside that may become the tag of an image.
var versionTag = regexp.MustCompile(`^v?\d+\.\d+\.\d+[\w.-]{0,100}$`)

// OwnTag returns the version in the image of this node's manifest, "" if there is none.
func (t *Task) OwnTag(ctx context.Context) string {
	pod, err := staticpod.Read(ctx, t.Files, t.Dir, Name)
	if err != nil {
		return ""
	}
	return versionTag.FindString(roster.Tag(staticpod.Main(pod).Image))
}

// RunningTag returns the image tag with which this node fits the other members: that of the
// oldest one, which all others still understand. It returns "" if it finds no version, and a
// fault if no member can join or the configured tag does not fit. Without t.Etcd, it goes by the
// members' pods, which a kubelet publishes up to a minute late.
func (t *JoinTask) RunningTag(ctx context.Context) (string, error) {
	if t.Cluster.Etcd.Local == nil {
		return "", nil
	}
	published := t.publishedTags(ctx)
	running := t.reportedTags(ctx)
	if len(running) == 0 {
		running = published
	}
	if len(running) == 0 {
		return t.OwnTag(ctx), nil
	}
	oldest, newest := running[0], running[len(running)-1]
	if release.MinorsApart(oldest, newest) > 1 {
		return "", faults.CodePreflight.Fault(fmt.Sprintf("the members of etcd run %s and %s", oldest, newest),
			errors.New("they may be at most one minor version apart"),
			"finish the upgrade on each control plane: hactl upgrade node", retryJoin)
	}
	fits := func(tag string) bool {
		return release.MinorsApart(tag, oldest) == 0 || release.MinorsApart(tag, newest) == 0
	}
	configured := t.Cluster.Etcd.Local.ImageTag
	if !fits(configured) {
		return "", faults.CodePreflight.Fault(fmt.Sprintf("this node would run etcd %s beside %s", configured, oldest),
			errors.New("etcd.local.imageTag names a minor version that no member runs"),
			"correct or remove it in ConfigMap kube-system/kubeadm-config, "+retryJoin)
	}
	usual := t.Cluster.EtcdTag()
	if oldest == t.Cluster.NewestEtcdTag() { // with which hactl has created the cluster
		usual = oldest
	}
	for _, tag := range slices.Concat([]string{configured, t.OwnTag(ctx)}, published, []string{usual}) {
		if tag != "" && fits(tag) {
			return tag, nil
		}
	}
	return oldest, nil
}

// MembersShareMinor reports whether the other members' pods have one minor version. During an upgrade to the next,
// a member needs a certain patch release.
func (t *JoinTask) MembersShareMinor(ctx context.Context) bool {
	tags := t.publishedTags(ctx)
	return len(tags) > 0 && release.MinorsApart(tags[0], tags[len(tags)-1]) == 0
}

// publishedTags returns the tags of the other members' pods, oldest first. The phases report
// an API that does not answer.
func (t *JoinTask) publishedTags(ctx context.Context) (tags []string) {
	pods, _ := roster.Pods(ctx, t.API, Name)
	for _, p := range pods {
		if p.Spec.NodeName != t.NodeName && len(p.Spec.Containers) > 0 {
			tags = append(tags, roster.Tag(staticpod.Main(&p).Image))
		}
	}
	return byVersion(tags)
}

// reportedTags returns the usual tags of the versions that the voting members report, oldest
// first. The phases report an etcd that does not answer.
func (t *JoinTask) reportedTags(ctx context.Context) (tags []string) {
	if t.Etcd == nil {
		return nil
	}
	urls, err := roster.Members(ctx, t.API, t.NodeName)
	if err != nil || len(urls) == 0 {
		return nil
	}
	cluster, hangUp, err := t.Etcd(ctx, urls)
	if err != nil {
		return nil
	}
	defer func() { _ = hangUp() }()
	report, _ := etcd.AwaitHealth(ctx, cluster)
	for _, m := range report.Members {
		if !m.Learner {
			tags = append(tags, m.Version+"-0")
		}
	}
	return byVersion(tags)
}

func byVersion(tags []string) []string {
	tags = slices.DeleteFunc(tags, func(tag string) bool { return !versionTag.MatchString(tag) })
	slices.SortFunc(tags, release.Compare)
	return tags
}
