// Package publish stores in the cluster what joining nodes need: the configuration,
// and temporarily the encrypted certificates. It never publishes a key in the
// clear.
package publish

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// Task is the input of the phases.
type Task struct {
	API     kube.API
	Cluster *config.Cluster
	// Limit is how long the API server may take to accept an object
	// (timeouts.kubernetesAPICall); zero means no limit.
	Limit time.Duration

	// The rest is only for upload-certs and download-certs.

	Host host.Files
	Now  func() time.Time
	// Upload says that --upload-certs is set.
	Upload bool
	// Key encrypts the certificates. If it is empty, upload-certs generates one
	// and stores it here.
	Key config.Secret
	// Owner is the bootstrap token with which the uploaded certificates are deleted.
	// Nil means one that only serves for this, for two hours.
	Owner *corev1.Secret
	// Expires is when the uploaded certificates are deleted, zero if that is never.
	// The phase sets it.
	Expires time.Time

	// Allow lists the directories outside that of the certificates to which
	// download-certs may write: the paths come from the cluster.
	Allow []string

	// CA is the cluster's CA bundle in PEM, as discovery found it. Download-certs
	// refuses any other CA. Empty means that it is not compared.
	CA []byte
}
