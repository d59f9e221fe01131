//go:build linux

package main

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

// The measures of the picture, in characters and in pixels.
const (
	columns              = 104
	charWidth, rowHeight = 8, 17
	margin               = 16
)

// row is a line of the picture, with the class of its color.
type row struct{ class, text string }

// draw returns a terminal with some scenes, as an SVG image.
func draw(scenes []scene) []byte {
	var rows []row
	for _, s := range scenes {
		class := "command"
		if s.prompt == "" {
			class = "comment"
		}
		rows = append(rows, row{class, s.prompt + s.command})
		rows = append(rows, shortened(s.output)...)
	}
	width, height := columns*charWidth+2*margin, len(rows)*rowHeight+2*margin
	svg := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">
<style>
text { font: 13px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; fill: #d0d7de; white-space: pre }
.command { fill: #fff; font-weight: bold } .comment { fill: #8b949e } .good { fill: #56d364 } .bad { fill: #ffa657 }
</style>
<rect width="100%%" height="100%%" rx="8" fill="#161b22"/>
`, width, height)
	for i, r := range rows {
		if text := []rune(r.text); len(text) > columns {
			r.text = string(text[:columns-1]) + "…"
		}
		svg = fmt.Appendf(svg, `<text xml:space="preserve" x="%d" y="%d" class="%s">%s</text>`+"\n",
			margin, margin+13+i*rowHeight, r.class, html.EscapeString(r.text))
	}
	return append(svg, "</svg>\n"...)
}

// shortened keeps the paragraphs of an output that have a finding or a result. An ellipsis stands for the others.
func shortened(output string) (rows []row) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(output), "\n\n") {
		var part []row
		for line := range strings.Lines(paragraph) {
			part = append(part, row{classOf(line), strings.TrimRight(line, "\n")})
		}
		gap := row{"comment", "…"}
		switch {
		case slices.ContainsFunc(part, func(r row) bool { return r.class != "" }):
			rows = append(rows, part...)
		case len(part) > 0 && (len(rows) == 0 || rows[len(rows)-1] != gap):
			rows = append(rows, gap)
		}
	}
	return rows
}

func classOf(line string) string {
	switch word, _, _ := strings.Cut(line, " "); word {
	case "damage:":
		return "bad"
	case "fixed:", "Checked":
		return "good"
	}
	return ""
}
