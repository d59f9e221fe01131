package cluster_test

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/phases/health"
)

// amendment adds to the output of the commands with a word in them what the simulated hosts do not model.
type amendment struct {
	word  string
	amend func(output string) string
}

type amendedDialer struct {
	remote.Dialer
	amendment
}

func (d amendedDialer) Dial(ctx context.Context, destination string) (remote.Conn, error) {
	conn, err := d.Dialer.Dial(ctx, destination)
	if err != nil {
		return nil, err
	}
	return amendedConn{conn, d.amendment}, nil
}

type amendedConn struct {
	remote.Conn
	amendment
}

func (a amendedConn) Run(ctx context.Context, c remote.Command) (int, error) {
	if !slices.Contains(c.Argv, a.word) {
		return a.Conn.Run(ctx, c)
	}
	var output strings.Builder
	stdout := c.Stdout
	c.Stdout = &output
	code, err := a.Conn.Run(ctx, c)
	if err == nil {
		_, err = io.WriteString(stdout, a.amend(output.String()))
	}
	return code, err
}

func (s *site) planAmended(a amendment) outcome {
	in := s.input()
	in.Access.Dialer = amendedDialer{in.Access.Dialer, a}
	return s.saw(cluster.Plan(s.Context(), in))
}

// amendStatus changes the result of hactl status.
func (s *site) amendStatus(change func(*health.Status)) amendment {
	return amendment{"status", func(output string) string {
		var line struct {
			Type   string        `json:"type"`
			Result health.Status `json:"result"`
		}
		if err := json.Unmarshal([]byte(output), &line); err != nil {
			s.Error(err)
		}
		change(&line.Result)
		data, err := json.Marshal(line)
		if err != nil {
			s.Error(err)
		}
		return string(data) + "\n"
	}}
}
