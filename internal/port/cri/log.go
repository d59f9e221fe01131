package cri

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// tailBytes is how much of the end of a log is read at most: a log may have
// 10 MiB, and the last lines suffice.
const tailBytes = 256 << 10

// tail reads the last lines of the log file of a container.
func tail(ctx context.Context, path string, lines int) ([]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	if path == "" {
		return nil, fmt.Errorf("the container has no log: %w", fs.ErrNotExist)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	start := max(0, info.Size()-tailBytes)
	data, err := io.ReadAll(io.NewSectionReader(f, start, tailBytes))
	if err != nil {
		return nil, err
	}
	if start > 0 {
		// The first line is most likely incomplete.
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	found := parseLog(data)
	return found[max(0, len(found)-max(0, lines)):], nil
}

// parseLog returns the lines of a log in the CRI format, without time and
// stream. It joins lines that the runtime has split, and returns lines in another
// format unchanged.
//
// The format is "2016-10-06T00:17:09.669794202Z stdout F text"
// (kubernetes/design-proposals-archive node/kubelet-cri-logging.md), the tag
// P marks a line that continues.
func parseLog(data []byte) []string {
	var lines []string
	open := map[string]*strings.Builder{} // by stream: the streams interleave
	for raw := range bytes.Lines(data) {
		raw = bytes.TrimRight(raw, "\r\n")
		stream, partial, text, ok := parseLine(string(raw))
		if !ok {
			if len(raw) > 0 {
				lines = append(lines, string(raw))
			}
			continue
		}
		b := open[stream]
		if b == nil {
			b = &strings.Builder{}
			open[stream] = b
		}
		b.WriteString(text)
		if partial {
			continue
		}
		lines = append(lines, b.String())
		delete(open, stream)
	}
	for _, stream := range []string{"stdout", "stderr"} {
		if b := open[stream]; b != nil {
			lines = append(lines, b.String())
		}
	}
	return lines
}

func parseLine(raw string) (stream string, partial bool, text string, ok bool) {
	fields := strings.SplitN(raw, " ", 4)
	if len(fields) < 3 || (fields[1] != "stdout" && fields[1] != "stderr") {
		return "", false, "", false
	}
	tag, _, _ := strings.Cut(fields[2], ":")
	if tag != "P" && tag != "F" {
		return "", false, "", false
	}
	if len(fields) == 4 {
		text = fields[3]
	}
	return fields[1], tag == "P", text, true
}
