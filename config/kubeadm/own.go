package kubeadm

import (
	"cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// The wire type of hactl's own kind. kubeadm ignores it in its files.
type (
	highAvailability struct {
		wire.TypeMeta `json:",inline"`
		LoadBalancer  *loadBalancer `json:"loadBalancer,omitempty"`

		RenewCertificates *bool  `json:"renewCertificates,omitempty"`
		APIBalancer       string `json:"apiBalancer,omitempty"`
		NodeIdentity      string `json:"nodeIdentity,omitempty"`
		Profile           string `json:"profile,omitempty"`
		SecretsEncryption *bool  `json:"secretsEncryption,omitempty"`
		Failover          string `json:"failover,omitempty"`
		PreviousPorts     string `json:"previousPorts,omitempty"`
		NextPort          int32  `json:"nextPort,omitempty"`

		Datastore      *datastore      `json:"datastore,omitempty"`
		MemoryRequests *memoryRequests `json:"memoryRequests,omitempty"`
	}

	memoryRequests struct {
		APIServer         string `json:"apiServer,omitempty"`
		Etcd              string `json:"etcd,omitempty"`
		ControllerManager string `json:"controllerManager,omitempty"`
		Scheduler         string `json:"scheduler,omitempty"`
	}

	datastore struct {
		Type         string `json:"type,omitempty"`
		Endpoint     string `json:"endpoint,omitempty"`
		User         string `json:"user,omitempty"`
		PasswordFile string `json:"passwordFile,omitempty"`
		CAFile       string `json:"caFile,omitempty"`
		CertFile     string `json:"certFile,omitempty"`
		KeyFile      string `json:"keyFile,omitempty"`
	}

	loadBalancer struct {
		VirtualIP string `json:"virtualIP,omitempty"`
		Interface string `json:"interface,omitempty"`
		RouterID  int32  `json:"routerID,omitempty"`
		Unicast   bool   `json:"unicast,omitempty"`
		Check     string `json:"check,omitempty"`
	}
)

// EncodeOwn encodes hactl's own document, for files and for ConfigMap
// kube-system/hactl-config.
func EncodeOwn(h *config.HighAvailability) ([]byte, error) {
	own := &highAvailability{RenewCertificates: h.RenewCertificates.Bool(), APIBalancer: h.APIBalancer, NodeIdentity: h.NodeIdentity}
	own.Profile, own.SecretsEncryption = string(h.Profile), h.SecretsEncryption.Bool()
	own.Failover = string(h.Failover)
	own.PreviousPorts = string(h.PreviousPorts)
	own.NextPort = int32(h.NextPort)
	if b := h.LoadBalancer; b != nil {
		own.LoadBalancer = &loadBalancer{
			VirtualIP: b.Address(), Interface: b.Interface, RouterID: int32(b.RouterID), Unicast: b.Unicast, Check: b.Check,
		}
	}
	if d := h.Datastore; d != nil {
		own.Datastore = &datastore{
			Type: string(d.Type), Endpoint: d.Endpoint, User: d.User,
			PasswordFile: d.PasswordFile, CAFile: d.CAFile, CertFile: d.CertFile, KeyFile: d.KeyFile,
		}
	}
	if h.MemoryRequests != (config.PodMemory{}) {
		own.MemoryRequests = new(memoryRequests(h.MemoryRequests))
	}
	return marshal(KindOwn, own)
}

// convertOwn adds the content of hactl's own document to the configurations of the
// file.
func (r *reader) convertOwn(d *Documents) {
	if r.own == nil {
		return
	}
	d.HighAvailability = config.HighAvailability{
		LoadBalancer: r.convertBalancer(), RenewCertificates: config.SwitchOf(r.own.RenewCertificates), APIBalancer: r.own.APIBalancer,
		NodeIdentity: r.own.NodeIdentity, Profile: config.Profile(r.own.Profile),
		SecretsEncryption: config.SwitchOf(r.own.SecretsEncryption), Failover: config.Failover(r.own.Failover),
	}
	r.convertPorts(&d.HighAvailability)
	if in := r.own.Datastore; in != nil {
		d.Datastore = &config.Datastore{
			Type: config.DatastoreType(in.Type), Endpoint: in.Endpoint, User: in.User,
			PasswordFile: in.PasswordFile, CAFile: in.CAFile, CertFile: in.CertFile, KeyFile: in.KeyFile,
		}
	}
	if in := r.own.MemoryRequests; in != nil {
		d.MemoryRequests = config.PodMemory(*in)
	}
	if d.Init != nil {
		d.Init.Cluster.HighAvailability = d.HighAvailability.Clone()
	}
	if d.Join != nil {
		d.Join.HighAvailability = d.HighAvailability.Clone()
	}
}

func (r *reader) convertPorts(h *config.HighAvailability) {
	var err error
	if h.PreviousPorts, err = config.ParsePortList(r.own.PreviousPorts); err != nil {
		from{r: r, kind: KindOwn, path: "previousPorts"}.bad("", "%s", err)
	}
	h.NextPort = uint16(r.own.NextPort)
	if int32(h.NextPort) != r.own.NextPort {
		from{r: r, kind: KindOwn, path: "nextPort"}.bad("", "%d is not a port from 1 to 65535", r.own.NextPort)
	}
}

func (r *reader) convertBalancer() *config.LoadBalancer {
	in, f := r.own.LoadBalancer, from{r: r, kind: KindOwn, path: "loadBalancer"}
	if in == nil {
		return nil
	}
	b := &config.LoadBalancer{Interface: in.Interface, RouterID: int(in.RouterID), Unicast: in.Unicast, Check: in.Check}
	if in.VirtualIP != "" {
		var err error
		if b.VirtualIP, b.Bits, err = config.ParseVirtualIP(in.VirtualIP); err != nil {
			f.child("virtualIP").bad("", "%s", err)
		}
	}
	if n := r.places[KindOwn]["loadBalancer.routerID"]; n != nil && in.RouterID == 0 {
		f.child("routerID").bad("", "%s is not 1 to 255", cmp.Or(n.Value, "an empty value"))
	}
	return b
}
