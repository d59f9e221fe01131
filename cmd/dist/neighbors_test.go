package main

import (
	"fmt"
	"testing"
)

func TestArchivesHaveTheHostsBinaries(t *testing.T) {
	mac, amd64, arm64 := platform{"darwin", "arm64"}, platform{"linux", "amd64"}, platform{"linux", "arm64"}
	for _, c := range []struct {
		built []platform // the archive is that of the first
		want  string
	}{
		{[]platform{mac}, "hactl-linux-amd64=x86 hactl-linux-arm64=arm "},
		{[]platform{amd64, arm64, mac}, "hactl-linux-arm64=arm "},
		{[]platform{amd64}, ""},
	} {
		r := &release{nodes: nodePlatforms(c.built), binaries: map[platform][]byte{amd64: []byte("x86"), arm64: []byte("arm")}}
		files, err := r.neighbors(t.Context(), c.built[0])
		got := ""
		for _, f := range files {
			got += fmt.Sprintf("%s=%s ", f.name, f.data)
		}
		if err != nil || got != c.want {
			t.Errorf("%v: %q, %v; want %q", c.built, got, err, c.want)
		}
	}
}
