package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

func write(h spec.Host, file spec.File, path string) step.Step {
	s := writeFile(h, path, file.Content)
	s.Source, s.Mode = file.From, file.Mode
	return s.Changing(step.Altered("file "+file.To, "", "").On(h.Name))
}

// writeFiles returns the steps for the files of a host, except those that reloadFiles rolls out.
func (b *builder) writeFiles(h spec.Host) (steps []step.Step) {
	f := b.Facts(h)
	for _, file := range b.Spec.FilesOf(h) {
		b.checkStaticPod(h, file)
		if f.Files[file.To] == file.SHA256 || len(f.Readers[file.To]) > 0 {
			if mode := fmt.Sprintf("%04o", file.Mode); file.Mode != 0 && f.Files[file.To] != "" && f.Modes[file.To] != mode {
				steps = append(steps, command(h, "chmod", mode, file.To).does(step.WritesFiles).
					Changing(step.Altered("mode of "+file.To, textfile.Foreign(f.Modes[file.To]), mode).On(h.Name)))
			}
			continue
		}
		steps = append(steps, write(h, file, file.To))
		if f.Serves() || f.LoadBalancer.Running {
			b.noteNoRestart(h, file)
		}
	}
	if !f.Serves() {
		steps = append(steps, b.reloadTask(h).Steps...)
	}
	return steps
}

func (b *builder) noteNoRestart(h spec.Host, file spec.File) {
	if file.From == "" || file.To == spec.ChecksumPath { // only hactl reads these
		return
	}
	c := &b.Spec.Cluster
	for _, v := range slices.Concat(c.APIServer.ExtraVolumes, c.ControllerManager.ExtraVolumes, c.Scheduler.ExtraVolumes) {
		if h.Role == spec.ControlPlane && strings.HasPrefix(file.To+"/", strings.TrimSuffix(v.HostPath, "/")+"/") {
			return // the component restarts for its new volume
		}
	}
	note := "no component is known to read " + file.To + ", so writing it restarts nothing"
	if dir := b.Spec.Join(h, spec.Invitation{}).PatchesDir; dir != "" && strings.HasPrefix(file.To, dir) {
		note = "joined nodes keep their patches; to replace those, run for each: " + advice.On(advice.SomeHost, "hactl upgrade node --patches "+dir)
	}
	b.caveat(note)
}

func (b *builder) reloadTask(h spec.Host) step.Task {
	f, t := b.Facts(h), task(h, "")
	var paths, readers []string
	for _, file := range b.Spec.FilesOf(h) {
		if len(f.Readers[file.To]) > 0 && (f.Files[file.To] != file.SHA256 || slices.Contains(f.Unread, file.To)) {
			t.Steps = append(t.Steps, write(h, file, step.StagingDir+file.To))
			paths, readers = append(paths, file.To), append(readers, f.Readers[file.To]...)
		}
	}
	if len(paths) > 0 {
		slices.Sort(readers)
		t.Reason = "new content for " + textfile.Foreign(report.Names(slices.Compact(readers), report.Most))
		t.Steps = append(t.Steps, b.reload(h, paths...)...)
	}
	return t
}

// reload returns the steps that put files of stagingDir into use.
func (b *builder) reload(h spec.Host, paths ...string) []step.Step {
	args := append([]string{"node", "reload", "--from", step.StagingDir}, paths...)
	s := hactl(h, args...).does(step.RestartsServices)
	onlyStaticPods := !slices.ContainsFunc(paths, func(path string) bool {
		return !slices.Equal(b.Facts(h).Readers[path], []string{nodeinfo.StaticPodReader})
	})
	if b.Facts(h).Serves() && !onlyStaticPods {
		s = b.restart(h, args...)
	}
	return []step.Step{s, removeDir(h, step.StagingDir)}
}
