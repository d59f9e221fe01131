package discovery

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

const (
	newToken       = "make a new token, and take the whole command it prints: hactl token create --print-join-command (on a control-plane node)"
	newJoinCommand = "get a new join command, on a control-plane node: hactl token create --print-join-command"
)

// explain returns why a request failed, and whether to try again.
func explain(url string, a *answer, err error) *verdict {
	if a == nil {
		if fault := untrusted(url, err); fault != nil {
			return &verdict{fault: fault}
		}
		return noConnection(url, cause(err))
	}
	return refusal(url, err)
}

// refusal explains what a server answers instead of cluster-info.
func refusal(url string, err error) *verdict {
	switch {
	case errors.Is(err, errNotAPI):
		return &verdict{fault: notAPI(url, err)}
	case apierrors.IsNotFound(err):
		return &verdict{status: "no ConfigMap cluster-info yet", patience: young, fault: faults.CodeFailed.Fault("the cluster at "+url+" does not identify itself: ConfigMap kube-public/cluster-info does not exist",
			err,
			"make it, on a control-plane node: hactl init phase bootstrap-token",
			"or find the cluster by a kubeconfig: --discovery-file")}
	case apierrors.IsForbidden(err), apierrors.IsUnauthorized(err):
		return &verdict{status: "not allowed to read ConfigMap cluster-info yet", patience: young, fault: faults.CodeFailed.Fault("the cluster at "+url+" does not let strangers read ConfigMap kube-public/cluster-info",
			err,
			"give everybody that right, on a control-plane node: hactl init phase bootstrap-token",
			"where anonymous requests are turned off, find the cluster by a kubeconfig: --discovery-file")}
	}
	v := &verdict{status: "not ready: " + err.Error(), patience: unlimited, fault: faults.CodeFailed.Fault(url+" answers, but no API server behind it is ready",
		err,
		"look at the control plane: kubectl get --raw /readyz?verbose (on a control-plane node)")}
	if apierrors.IsBadRequest(err) || apierrors.IsMethodNotSupported(err) {
		v.patience = settleTime
	}
	return v
}

// noConnection explains why a connection failed.
func noConnection(url string, err error) *verdict {
	address := strings.TrimPrefix(url, "https://")
	host, port, splitErr := net.SplitHostPort(address)
	if splitErr != nil {
		host, port = address, "443"
	}
	say := func(patience time.Duration, status, what string, fixes ...string) *verdict {
		return &verdict{status: status, patience: patience, fault: faults.CodeFailed.Fault(what, err, fixes...)}
	}
	var dns *net.DNSError
	var dialled *net.OpError
	switch {
	case errors.As(err, &dialled) && dialled.Op == "proxyconnect":
		return say(settleTime, "the proxy does not answer", "the proxy that this node is to use does not answer",
			"take the cluster out of what goes through it: export NO_PROXY="+host,
			"or set HTTPS_PROXY right")
	case errors.As(err, &dns) && dns.IsNotFound:
		return say(settleTime, "the name "+host+" is not known", "cannot resolve the name "+host,
			"check the endpoint of the join command, and the name: getent hosts "+host)
	case errors.Is(err, syscall.ECONNREFUSED):
		return say(unlimited, "connection refused", address+" refuses connections",
			"check the endpoint of the join command; is kube-apiserver there: ss -ltn 'sport = :"+port+"'",
			"if it is a load balancer, let it forward port "+port+" to a control-plane node that runs")
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return say(unlimited, "no route to "+host, "this node has no route to "+host,
			"check the route: ip route get "+host)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return say(unlimited, "the connection is closed", address+" takes connections and closes them",
			"if it is a load balancer, it has no healthy control-plane node to forward to: check its health checks")
	case kube.Unreachable(err):
		return say(unlimited, "no answer", address+" does not answer",
			"try from this node: nc -vz "+host+" "+port,
			"a firewall, a security group or a load balancer without targets may drop the packets")
	}
	return say(settleTime, err.Error(), "no API server could be asked at "+address,
		"check the endpoint of the join command, and HTTPS_PROXY and NO_PROXY")
}

func notAPI(url string, err error) *faults.Fault {
	return faults.CodeFailed.Fault(url+" is not a Kubernetes API server", err,
		"check host and port of the join command; the API server's port is 6443 by default")
}

// untrusted returns the fault of a server whose certificate is not valid, nil for
// other errors.
func untrusted(url string, err error) *faults.Fault {
	var header tls.RecordHeaderError
	if errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, &header) {
		return notAPI(url, errors.New("it speaks no TLS"))
	}
	var unknown x509.UnknownAuthorityError
	var hostname x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &unknown):
		return unsafe("the server at "+url+" does not belong to the cluster", cause(err),
			"another machine answers in the cluster's place, or the load balancer forwards to another cluster: check where "+url+" leads")
	case errors.As(err, &hostname):
		return unsafe("the certificate of the API server is not valid for "+url, cause(err),
			"use an endpoint that the certificate names",
			"or add the name: certSANs in the ClusterConfiguration, then renew the API server's certificate on each control-plane node")
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return faults.CodeFailed.Fault("the certificate of the API server at "+url+" is not valid now", cause(err),
			"compare the clocks of both nodes: date -u",
			"if it has expired, renew it on its control-plane node")
	case errors.As(err, &invalid):
		return unsafe("the certificate of the API server at "+url+" cannot be used", cause(err), "renew it on its control-plane node")
	}
	return nil
}

// cause takes the request off an error: the URL is said already.
func cause(err error) error {
	var request *url.Error
	if errors.As(err, &request) {
		return request.Err
	}
	return err
}

var unsafe = faults.CodeUnsafe.Fault

func wrongPin(url string, cas []*x509.Certificate, want []string) *faults.Fault {
	return unsafe("the CA of the cluster at "+url+" is not the one of the join command", pins(cas, want),
		"compare the hashes with the cluster's: hactl token create --print-join-command (on a control-plane node)",
		"if they are correct, another party that has the token impersonates the cluster: find out what answers at "+url)
}

func otherCluster(url string, cas []*x509.Certificate, want []string) *faults.Fault {
	return unsafe("another cluster than that of the join command answers at "+url, pins(cas, want),
		"check where "+url+" leads, a load balancer for one",
		newJoinCommand)
}

func pins(cas []*x509.Certificate, want []string) error {
	var got []string
	for _, ca := range cas {
		got = append(got, certs.Pin(ca))
	}
	return fmt.Errorf("its CA has the hash %s, not %s", strings.Join(got, ", "), strings.Join(want, ", "))
}

func unknownToken(url, id string, signers []string) *faults.Fault {
	why := errors.New("ConfigMap kube-public/cluster-info is signed for no token at all")
	fixes := []string{newToken}
	if len(signers) > 0 {
		why = fmt.Errorf("ConfigMap kube-public/cluster-info is signed for: %s", strings.Join(signers, ", "))
	} else {
		fixes = append(fixes, "if hactl token list shows the token, kube-controller-manager does not sign: look at its log")
	}
	return faults.CodeFailed.Fault(fmt.Sprintf("the cluster at %s has no token %q for joining: it has expired, was deleted, or was never there", url, id),
		why,
		fixes...)
}

func unsigned(url, id string) *faults.Fault {
	return faults.CodeFailed.Fault(fmt.Sprintf("the cluster at %s has not signed for token %q", url, id),
		errors.New("the token is valid, but kube-controller-manager does not add its signature to ConfigMap kube-public/cluster-info"),
		"look at the log of kube-controller-manager, on a control-plane node: kubectl -n kube-system logs -l component=kube-controller-manager")
}

func badSignature(url, id string) *faults.Fault {
	return unsafe("the cluster information at "+url+" was changed, or the token does not belong to the cluster",
		fmt.Errorf("the signature for token %q does not fit the ConfigMap kube-public/cluster-info", id),
		"check that the token is whole: the part after the dot has 16 characters",
		newJoinCommand)
}

func changedBetween(url string) *faults.Fault {
	return unsafe("the cluster information at "+url+" changes once the connection is verified",
		errors.New("two readings of ConfigMap kube-public/cluster-info differ"),
		"run the same command again: the ConfigMap may have been changed just now",
		"if the error persists, another machine intercepts the traffic between this node and the cluster")
}
