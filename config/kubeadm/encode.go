package kubeadm

import (
	"bytes"
	"fmt"
	"net/netip"
	"reflect"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/kubeletkeys"
	"github.com/hactl/hactl/config/release"
)

// EncodeCluster writes a ClusterConfiguration of v1beta4, byte for byte as kubeadm v1.37
// does. Give it a configuration that has its defaults. For the cluster's ConfigMap, use
// EncodeStored.
func EncodeCluster(c *config.Cluster) ([]byte, error) {
	return encode(KindCluster, c, &wire.ClusterConfiguration{
		APIServer: wire.APIServer{CertSANs: c.APIServerSANs}, Proxy: wire.Proxy{Disabled: c.ProxyDisabled},
	})
}

// EncodeKubelet writes the KubeletConfiguration for ConfigMap
// kube-system/kubelet-config.
func EncodeKubelet(c *config.Cluster) ([]byte, error) {
	data, err := marshal(KindKubelet, kubeletkeys.Join(c))
	if release.Nearest(c.Version).Traits.Has(release.NoCrashLoopBackOff) {
		data = bytes.Replace(data, []byte("\ncrashLoopBackOff: {}\n"), []byte("\n"), 1)
	}
	return data, err
}

// EncodeKubeProxy writes the KubeProxyConfiguration for key config.conf of
// ConfigMap kube-system/kube-proxy.
func EncodeKubeProxy(c *config.Cluster) ([]byte, error) {
	p := c.KubeProxy.DeepCopy()
	if !c.KubeProxyGiven && p.Mode == "iptables" && release.Nearest(c.Version).Traits.Has(release.EmptyProxyMode) {
		p.Mode = ""
	}
	return marshal(KindKubeProxy, p)
}

// EncodeInit writes an InitConfiguration and a ClusterConfiguration of
// v1beta4, the component configurations that the user gave, and hactl's own
// document if the cluster has settings in it. Tokens and the certificate key
// are written in clear text.
func EncodeInit(c *config.Init) ([]byte, error) {
	init, err := encode(KindInit, c, &wire.InitConfiguration{})
	if err != nil {
		return nil, err
	}
	docs := [][]byte{init}
	own := func(c *config.Cluster) ([]byte, error) { return EncodeOwn(&c.HighAvailability) }
	parts := []struct {
		wanted bool
		encode func(*config.Cluster) ([]byte, error)
	}{
		{true, EncodeCluster}, {c.Cluster.KubeletGiven, EncodeKubelet}, {c.Cluster.KubeProxyGiven, EncodeKubeProxy},
		{c.Cluster.HighAvailability != config.HighAvailability{}, own},
	}
	for _, part := range parts {
		if part.wanted {
			doc, err := part.encode(&c.Cluster)
			if err != nil {
				return nil, err
			}
			docs = append(docs, doc)
		}
	}
	return bytes.Join(docs, []byte(separator)), nil
}

// EncodeJoin writes a JoinConfiguration of v1beta4, and hactl's own document
// if this node has settings in it. Tokens and the certificate
// key are written in clear text.
func EncodeJoin(j *config.JoinNode) ([]byte, error) {
	join, err := encode(KindJoin, j, &wire.JoinConfiguration{})
	if err != nil || j.HighAvailability == (config.HighAvailability{}) {
		return join, err
	}
	own, err := EncodeOwn(&j.HighAvailability)
	return bytes.Join([][]byte{join, own}, []byte(separator)), err
}

// EncodeReset writes a ResetConfiguration of v1beta4.
func EncodeReset(r *config.Reset) ([]byte, error) {
	return encode(KindReset, r, &wire.ResetConfiguration{})
}

// EncodeUpgrade writes an UpgradeConfiguration of v1beta4.
func EncodeUpgrade(u *config.Upgrade) ([]byte, error) {
	return encode(KindUpgrade, u, &wire.UpgradeConfiguration{})
}

// encode writes a model by way of its wire type; both are pointers. What has
// no counterpart in the model is set in wire already.
func encode(kind string, model, wire any) ([]byte, error) {
	encodeFields(reflect.ValueOf(model).Elem(), reflect.ValueOf(wire).Elem())
	return marshal(kind, wire)
}

// marshal writes a wire value, with the newest version of its kind.
func marshal(kind string, wire any) ([]byte, error) {
	k, _ := kindNamed(kind)
	v := reflect.ValueOf(wire).Elem()
	v.FieldByName("Kind").SetString(kind)
	v.FieldByName("APIVersion").SetString(k.group + "/" + k.versions[0])
	data, err := yaml.Marshal(wire)
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", kind, err)
	}
	return data, nil
}

// encodeFields sets the wire fields that v1beta4 has from the model's fields
// with the same Go names.
func encodeFields(model, file reflect.Value) {
	for _, w := range wire.FieldsOf(file.Type()) {
		if in := model.FieldByName(w.GoName); in.IsValid() && w.In(Version) {
			encodeValue(in, file.FieldByIndex(w.Index))
		}
	}
}

// encodeValue is the reverse of from.value.
func encodeValue(in, out reflect.Value) {
	switch v := in.Interface().(type) {
	case config.Secret:
		out.SetString(v.Reveal())
		return
	case netip.Addr:
		if v.IsValid() {
			out.SetString(v.String())
		}
		return
	case config.HostPort:
		out.SetString(v.String())
		return
	case []netip.Prefix:
		out.SetString(config.Join(v))
		return
	case time.Duration:
		if v != 0 {
			out.Set(reflect.ValueOf(&metav1.Duration{Duration: v}))
		}
		return
	case config.Token:
		out.Set(reflect.ValueOf(encodeToken(v)))
		return
	}
	switch {
	case in.Kind() == reflect.Pointer && in.IsNil(), in.Kind() == reflect.Slice && in.IsNil():
	case in.Kind() == reflect.Pointer:
		out.Set(reflect.New(out.Type().Elem()))
		encodeValue(in.Elem(), out.Elem())
	case out.Kind() == reflect.Pointer && in.Kind() != reflect.Bool && in.IsZero():
	case out.Kind() == reflect.Pointer:
		out.Set(reflect.New(out.Type().Elem()))
		encodeValue(in, out.Elem())
	case out.Type() == reflect.TypeFor[wire.Patches]():
		out.Set(reflect.ValueOf(wire.Patches{Directory: in.String()}))
	case in.Kind() == reflect.Struct:
		encodeFields(in, out)
	case in.Kind() == reflect.Slice && in.Type() != out.Type():
		out.Set(reflect.MakeSlice(out.Type(), in.Len(), in.Len()))
		for i := range in.Len() {
			encodeValue(in.Index(i), out.Index(i))
		}
	default:
		out.Set(in.Convert(out.Type()))
	}
}

func encodeToken(t config.Token) wire.BootstrapToken {
	out := wire.BootstrapToken{Token: t.Value.Reveal(), Description: t.Description, Usages: t.Usages, Groups: t.Groups}
	if t.Expires.IsZero() {
		out.TTL = &metav1.Duration{Duration: t.TTL}
	} else {
		out.Expires = &metav1.Time{Time: t.Expires}
	}
	return out
}
