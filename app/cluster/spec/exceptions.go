package spec

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func (l *loader) readExceptions(entries []wire.DrainException) {
	for i, entry := range limited(l, "drainExceptions", entries) {
		at := fmt.Sprintf("drainExceptions[%d]", i)
		e, err := nodeinfo.ParseTarget(entry.Workload)
		if err != nil {
			l.problem(at+".workload", "write one such as db/postgres", "%v", err)
		}
		e.Allows, err = nodeinfo.ParseAllowance(strings.Join(entry.Allow, ","))
		if err != nil {
			l.problem(at+".allow", "", "%v", err)
		} else if e.Allows == "" {
			l.problem(at+".allow", "write a list such as [may-go-down]", "is empty")
		}
		l.exceptions = append(l.exceptions, e.String())
	}
}

// ExceptionFlags returns the flag that gives a drain, or the wait after it, the file's exceptions.
func (s *Spec) ExceptionFlags() []string {
	if len(s.exceptions) == 0 {
		return nil
	}
	return []string{"--except", strings.Join(s.exceptions, " ")}
}
