//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// stage is the lab of a demo.
type stage struct {
	*nodes.Lab
	demo demo
	// highlights are what the picture shows.
	highlights []scene
}

// scene is a command with its output, or only a comment.
type scene struct{ prompt, command, output string }

// say prints what happens next.
func (s *stage) say(format string, args ...any) scene {
	comment := "# " + fmt.Sprintf(format, args...)
	fmt.Println("\n" + comment)
	return scene{command: comment}
}

// show prints a command, and runs it in root's directory of a node. Another exit code is an error.
func (s *stage) show(ctx context.Context, node, command string, code int) (scene, error) {
	shown := scene{prompt: strings.Replace(node, laptop.Name, "laptop", 1) + "$ ", command: command}
	fmt.Println("\n" + shown.prompt + command)
	c, err := s.Node(node).Command(ctx, "env", "-C", "/root", "sh", "-c", command)
	if err != nil {
		return shown, err
	}
	var output strings.Builder
	c.Stdout = io.MultiWriter(os.Stdout, &output)
	c.Stderr = c.Stdout
	err = c.Run()
	if shown.output = output.String(); c.ProcessState.ExitCode() != code {
		return shown, fmt.Errorf("%s: exit code %d, not %d: %w", command, c.ProcessState.ExitCode(), code, err)
	}
	return shown, nil
}

// showAll is show for commands that must succeed.
func (s *stage) showAll(ctx context.Context, node string, commands ...string) error {
	for _, command := range commands {
		if _, err := s.show(ctx, node, command, 0); err != nil {
			return err
		}
	}
	return nil
}

// await repeats a command on a node, unseen, until it succeeds.
func (s *stage) await(ctx context.Context, node, command string) error {
	_, err := s.Node(node).Run(ctx, "timeout", "120", "sh", "-c", "until "+command+"; do sleep 0.1; done")
	return err
}
