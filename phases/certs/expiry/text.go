package expiry

import (
	"io"
	"strings"
	"text/tabwriter"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hactl/hactl/internal/report"
)

// Text writes the tables of kubeadm (v1.37, cmd/certs.go), the further ones, and
// what needs attention.
func (i *Info) Text(w io.Writer) error {
	table := tabwriter.NewWriter(w, 10, 4, 3, ' ', 0)
	p := report.To(table)
	if len(i.Certificates) > 0 {
		p.Line("CERTIFICATE\tEXPIRES\tRESIDUAL TIME\tCERTIFICATE AUTHORITY\tEXTERNALLY MANAGED")
	}
	for _, c := range i.Certificates {
		if c.Missing {
			p.Line("!MISSING! %s\t\t\t\t", c.Name)
			continue
		}
		p.Line("%s\t%s\t%s\t%s\t%-8s", c.Name, date(c.Expires), left(c.Expires, c.Residual), c.CA, yes(c.External))
	}
	if len(i.Certificates) > 0 {
		p.Line("")
	}
	p.Line("CERTIFICATE AUTHORITY\tEXPIRES\tRESIDUAL TIME\tEXTERNALLY MANAGED")
	for _, c := range i.Authorities {
		if c.Missing {
			p.Line("!MISSING! %s\t\t\t", c.Name)
			continue
		}
		p.Line("%s\t%s\t%s\t%-8s", c.Name, date(c.Expires), left(c.Expires, c.Residual), yes(c.External))
	}
	if len(i.Further) > 0 {
		p.Line("")
		p.Line("FURTHER CERTIFICATE\tEXPIRES\tRESIDUAL TIME\tFILE")
	}
	for _, c := range i.Further {
		p.Line("%s\t%s\t%s\t%s", c.Name, date(c.Expires), left(c.Expires, c.Residual), c.Path)
	}
	if len(i.Served) > 0 {
		p.Line("")
		p.Line("SERVED AT\tEXPIRES\tRESIDUAL TIME\tCOMPONENT\tNODE")
	}
	for _, s := range i.Served {
		ends := date(s.Expires)
		if s.Error != "" {
			ends = "no answer"
		}
		p.Line("%s\t%s\t%s\t%s\t%s", s.Address, ends, left(s.Expires, s.Residual), s.Component, s.Node)
	}
	i.attention(p)
	if p.Err != nil {
		return p.Err
	}
	return table.Flush()
}

func (i *Info) attention(p *report.Printer) {
	if i.Unlisted != "" {
		p.Line("")
		p.Line("The other nodes are not known: %s", i.Unlisted)
	}
	if len(i.Findings) > 0 {
		p.Line("")
		p.Line("needs attention:")
	}
	for _, f := range i.Findings {
		p.Line("  %s", f.What)
		for _, fix := range f.Fix.Texts() {
			p.Line("    fix  %s", fix)
		}
	}
	if len(i.Ending) > 0 {
		p.Line("")
		p.Line("Within %s, these end: %s", duration.HumanDuration(*i.within), strings.Join(i.Ending, ", "))
	}
	if len(i.Unchecked) > 0 {
		p.Line("")
		p.Line("These are missing or cannot be read, so they were not checked: %s", strings.Join(i.Unchecked, ", "))
	}
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func date(t metav1.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.Format("Jan 02, 2006 15:04 MST")
}

func left(t metav1.Time, seconds int64) string {
	if t.IsZero() {
		return "-"
	}
	return duration.HumanDuration(time.Duration(seconds) * time.Second)
}
