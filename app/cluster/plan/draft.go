package plan

import (
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
)

// draft is a step whose effects are not declared yet. No task takes one.
type draft struct{ step step.Step }

// does makes a step of a draft.
func (d draft) does(first step.Declaration, more ...step.Declaration) step.Step {
	return d.step.Also(first).Also(more...)
}

// command drafts a step that runs a program.
func command(h spec.Host, argv ...string) draft {
	return draft{step.Step{Host: h.Name, Action: step.Run, Command: argv}}
}

// hactl drafts a step that runs a node command.
func hactl(h spec.Host, args ...string) draft {
	return command(h, append([]string{"hactl"}, args...)...)
}

// action drafts a step without a command.
func action(h spec.Host, a step.Action) draft { return draft{step.Step{Host: h.Name, Action: a}} }

// NewCommand returns a step that runs a program, for stages that are added to a finished plan.
func NewCommand(h spec.Host, effect step.EffectKind, argv ...string) step.Step {
	return command(h, argv...).does(effect)
}

// NewLoad returns a step that streams files into a directory.
func NewLoad(h spec.Host, dir string, parts []step.Part) step.Step {
	s := action(h, step.Load).does(step.WritesFiles)
	s.Path, s.Parts = dir, parts
	return s
}

// writeFile returns a step that writes a file which no running component reads.
func writeFile(h spec.Host, path string, content []byte) step.Step {
	s := action(h, step.Write).does(step.WritesFiles)
	s.Path, s.Input = path, content
	return s
}

// copyFile returns a step that copies a file from one host to another.
func copyFile(from spec.Host, source string, to spec.Host, path string) step.Step {
	s := action(to, step.Copy).does(step.WritesFiles)
	s.SourceHost, s.Source, s.Path = from.Name, source, path
	return s
}

// removeFile returns a step that removes a file which no running component reads.
func removeFile(h spec.Host, path string) step.Step {
	return command(h, "rm", "-f", path).does(step.WritesFiles)
}

// removeDir is removeFile for a directory.
func removeDir(h spec.Host, path string) step.Step {
	return command(h, "rm", "-rf", path).does(step.WritesFiles)
}

// watch returns a step that waits for some nodes, or checks them.
func watch(h spec.Host, a step.Action, nodes []string) step.Step {
	s := action(h, a).does(step.Reads)
	s.Ready = nodes
	return s
}
