package main

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"text/template"
	"time"
)

//go:embed nfpm.yaml
var nfpmTemplate string

type nfpmValues struct {
	Arch, Version, Date string
	Contents            []nfpmContent
}

type nfpmContent struct {
	Source, Target string
	Mode           fs.FileMode
}

// pack returns a package in the format deb or rpm.
func (r *release) pack(ctx context.Context, format, arch string, files []file) ([]byte, error) {
	values := nfpmValues{Arch: arch, Version: r.number, Date: r.date.Format(time.RFC3339)}
	for i, f := range files {
		content := nfpmContent{filepath.Join(r.scratch, fmt.Sprint(i)), f.deb, f.mode}
		if format == "rpm" {
			content.Target = f.rpm
		}
		if err := os.WriteFile(content.Source, f.data, 0o600); err != nil {
			return nil, err
		}
		values.Contents = append(values.Contents, content)
	}
	var text bytes.Buffer
	if err := template.Must(template.New("nfpm").Parse(nfpmTemplate)).Execute(&text, values); err != nil {
		return nil, err
	}
	config, target := filepath.Join(r.scratch, "nfpm.yaml"), filepath.Join(r.scratch, "hactl."+format)
	if err := os.WriteFile(config, text.Bytes(), 0o600); err != nil {
		return nil, err
	}
	_, err := run(ctx, []string{fmt.Sprint("SOURCE_DATE_EPOCH=", r.date.Unix())},
		"go", "-C", "e2e/toolchain/release", "tool", "nfpm", "package", "--config", config, "--target", target)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(target)
}
