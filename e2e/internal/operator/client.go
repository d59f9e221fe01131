package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

const account = "/var/run/secrets/kubernetes.io/serviceaccount/"

// The content types of patches.
const (
	applyPatch = "application/apply-patch+yaml"
	mergePatch = "application/merge-patch+json"
)

// client reaches the API as a pod does.
type client struct {
	http.Client
	server string
}

func newClient() (*client, error) {
	ca, err := os.ReadFile(account + "ca.crt")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	c := &client{server: "https://" + net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))}
	c.Timeout, c.Transport = 10*time.Second, &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	return c, nil
}

func (c *client) do(method, path, contentType string, body []byte) ([]byte, error) {
	token, err := os.ReadFile(account + "token")
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequest(method, c.server+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	request.Header.Set("Content-Type", contentType)
	response, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s", method, path, answer)
	}
	return answer, err
}

func get[T any](c *client, path string) (object T, _ error) {
	answer, err := c.do(http.MethodGet, path, "", nil)
	if err == nil {
		err = json.Unmarshal(answer, &object)
	}
	return object, err
}

func (c *client) patch(path, contentType, body string) error {
	path += "?fieldManager=lab-operator"
	if contentType == applyPatch {
		path += "&force=true"
	}
	_, err := c.do(http.MethodPatch, path, contentType, []byte(body))
	return err
}
