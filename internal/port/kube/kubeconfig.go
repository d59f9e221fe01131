package kube

import (
	"context"
	"errors"
	"io/fs"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/config/textfile"
)

// Reader reads files of the machine. host.Host implements it.
type Reader interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
}

// FromKubeconfig returns a load function for NewClient that reads the first of
// the files that exists. A non-empty server ("https://10.0.0.1:6443") replaces
// the one in the file. The function returns a *KubeconfigError if none of the
// files exists.
func FromKubeconfig(files Reader, server string, paths ...string) func(context.Context) (*rest.Config, error) {
	return func(ctx context.Context) (*rest.Config, error) {
		for _, path := range paths {
			data, err := files.ReadFile(ctx, path)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return nil, err
			}
			config, err := clientcmd.RESTConfigFromKubeConfig(textfile.Decode(data))
			if err != nil {
				return nil, &UnusableError{Path: path, Err: err}
			}
			if server != "" {
				config.Host = server
			}
			return config, nil
		}
		return nil, &KubeconfigError{Paths: paths}
	}
}

// WithoutPrograms returns a load function that fails with a *ProgramError, before
// the program runs, if load's kubeconfig gets its credentials from one.
func WithoutPrograms(load func(context.Context) (*rest.Config, error)) func(context.Context) (*rest.Config, error) {
	return func(ctx context.Context) (*rest.Config, error) {
		config, err := load(ctx)
		if err == nil && config.ExecProvider != nil {
			return nil, &ProgramError{Command: config.ExecProvider.Command}
		}
		return config, err
	}
}
