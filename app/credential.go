package app

import (
	"crypto/x509"
	"encoding/pem"
	"time"

	"k8s.io/client-go/tools/clientcmd"
)

// KubeconfigExpiry returns when the client certificate in a kubeconfig for one user ends, or zero if it has none.
func KubeconfigExpiry(kubeconfig string) time.Time {
	c, err := clientcmd.Load([]byte(kubeconfig))
	if err != nil {
		return time.Time{}
	}
	for _, user := range c.AuthInfos {
		block, _ := pem.Decode(user.ClientCertificateData)
		if block == nil {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err == nil {
			return cert.NotAfter
		}
	}
	return time.Time{}
}

// ExpiryNote says when a credential, such as "The token", ends, and which command gives another.
func ExpiryNote(credential string, end time.Time, command string) string {
	return credential + " expires at " + end.Local().Format(time.DateTime+" MST") + ". For a new one: " + command
}
