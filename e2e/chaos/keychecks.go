//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
)

const (
	secrets = "/api/v1/namespaces/" + space + "/secrets"
	needle  = "only an API server can read this"
)

// plantSecret creates the Secret that must stay readable.
func (c *cluster) plantSecret(ctx context.Context) error {
	body := fmt.Appendf(nil, `{"metadata":{"name":"planted"},"stringData":{"a":%q}}`, needle)
	_, err := c.client.request(ctx, http.MethodPost, c.lab.Endpoint(), secrets, body)
	return annotate("plant a Secret", err)
}

// readSecret reads it through each API server.
func (c *cluster) readSecret(ctx context.Context) error {
	type secret struct{ Data struct{ A []byte } }
	return forEach(planes, func(name string) error {
		return waitFor(ctx, catchUp, "the API server on "+name+" reads the Secret", func(ctx context.Context) error {
			s, err := get[secret](ctx, c.client, c.node(name).Address().String()+":6443", secrets+"/planted")
			if err == nil && string(s.Data.A) != needle {
				err = fmt.Errorf("it has %q", s.Data.A)
			}
			return err
		})
	})
}

// checkEncrypted looks for its value in etcd.
func (c *cluster) checkEncrypted(ctx context.Context) error {
	etcd, err := c.client.member(c.node(planes[0]))
	if err != nil {
		return err
	}
	defer etcd.Close()
	ctx, cancel := context.WithTimeout(ctx, catchUp)
	defer cancel()
	answer, err := etcd.Get(ctx, "/registry/secrets/"+space+"/planted")
	if err == nil && (len(answer.Kvs) != 1 || bytes.Contains(answer.Kvs[0].Value, []byte(needle))) {
		err = errors.New("it is missing or not encrypted")
	}
	return annotate("the Secret in etcd", err)
}

// checkRefused returns an error unless each API server answers 401 to a client's certificate.
func (c *cluster) checkRefused(ctx context.Context, distrusted *client) error {
	trusting := c.client.withCertificateOf(distrusted)
	return forEach(planes, func(name string) error {
		return waitFor(ctx, catchUp, "the API server on "+name+" refuses the distrusted certificate", func(ctx context.Context) error {
			_, err := trusting.request(ctx, http.MethodGet, c.node(name).Address().String()+":6443", secrets, nil)
			if answer, ok := errors.AsType[*answerError](err); ok && answer.code == http.StatusUnauthorized {
				return nil
			}
			return errors.Join(errors.New("want answer 401"), err)
		})
	})
}
