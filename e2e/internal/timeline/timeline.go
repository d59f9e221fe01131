// Package timeline draws what clients have seen after the loss of a host.
package timeline

import (
	"fmt"
	"html"
	"time"
)

// Loss is one measurement. All times count from the moment at which the host was cut off.
type Loss struct {
	Title string
	// Paths are what the clients have tried.
	Paths []Path
	// NotReady is when the Node was marked, and Replaced when its pod ran elsewhere.
	NotReady, Replaced time.Duration
}

// Path has the times at which the failed requests began.
type Path struct {
	Name     string
	Failures []time.Duration
}

// Last returns the time of the last failure, 0 if there was none.
func (p Path) Last() (last time.Duration) {
	for _, at := range p.Failures {
		last = max(last, at)
	}
	return last
}

// The measures of the picture, in pixels.
const (
	width     = 760
	left      = 150
	rowHeight = 20
	perSecond = 4.5
	seconds   = 120
)

func x(at time.Duration) float64 { return left + perSecond*min(max(at.Seconds(), 0), seconds) }

// SVG returns a picture with a mark for each half second in which a request has failed.
func SVG(losses []Loss) []byte {
	var body []byte
	y := 10
	text := func(x float64, y int, class, s string) {
		body = fmt.Appendf(body, `<text x="%.0f" y="%d" class="%s">%s</text>`+"\n", x, y, class, html.EscapeString(s))
	}
	for _, loss := range losses {
		y += rowHeight
		text(10, y, "title", loss.Title)
		for _, path := range loss.Paths {
			y += rowHeight
			text(20, y, "label", path.Name)
			body = fmt.Appendf(body, `<rect x="%d" y="%d" width="%.0f" height="12" fill="#d5ead8"/>`+"\n", left, y-11, perSecond*seconds)
			var marks []byte
			drawn := map[time.Duration]bool{}
			for _, at := range path.Failures {
				if at = at.Round(time.Second / 2); !drawn[at] {
					drawn[at] = true
					marks = fmt.Appendf(marks, "M%.1f %dv12", x(at), y-11)
				}
			}
			verdict := "no failure"
			if marks != nil {
				body = fmt.Appendf(body, `<path d="%s" stroke="#c0392b" stroke-width="2"/>`+"\n", marks)
				verdict = fmt.Sprintf("%.0f s", path.Last().Seconds())
			}
			text(left+perSecond*seconds+6, y, "label", verdict)
		}
		y += rowHeight
		text(x(loss.NotReady)+4, y, "label end", fmt.Sprintf("NotReady after %.0f s ▲", loss.NotReady.Seconds()))
		text(x(loss.Replaced)-4, y, "label", fmt.Sprintf("▲ pod replaced, %.0f s", loss.Replaced.Seconds()))
		y += rowHeight / 2
	}
	y += rowHeight
	for at := time.Duration(0); at <= seconds*time.Second; at += 20 * time.Second {
		text(x(at), y, "label middle", fmt.Sprintf("%.0f s", at.Seconds()))
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">
<style>text{font:12px sans-serif;fill:#222}.title{font-weight:bold}.end{text-anchor:end}.middle{text-anchor:middle}</style>
<rect width="100%%" height="100%%" fill="#fff"/>
%s</svg>
`, width, y+10, body)
}
