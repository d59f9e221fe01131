package snapshot

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"golang.org/x/crypto/cryptobyte"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/templates/staticpod"
)

// The formats in this file come from k8s.io/apiserver v0.37, pkg/storage/value/encrypt/envelope, and from k8s.io/kms.

const (
	kmsTimeout = 10 * time.Second
	// seedInfoSize is how many bytes at the beginning of the data derive its key from a seed.
	seedInfoSize = 32
)

// The fields of an EncryptedObject of KMS v2, and the value of sourceTypeField for a seed.
const (
	dataField, keyIDField, sourceField, annotationsField, sourceTypeField = 1, 2, 3, 4, 5
	sourceIsSeed                                                          = 1
)

var errEnvelope = errors.New("the key from the KMS does not open them")

// plugins asks this machine's KMS plugins for the keys of objects, as its API server does.
type plugins struct {
	byName map[string]*plugin
}

type plugin struct {
	socket string
	conn   *grpc.ClientConn
	// keys are by their encrypted form: many objects share one.
	keys map[string][]byte
	// silence is set once the plugin has not answered, so that not each object waits for it.
	silence error
}

func newPlugins(server *corev1.Pod, list []provider) *plugins {
	p := &plugins{byName: map[string]*plugin{}}
	for _, provider := range list {
		socket, isUnix := strings.CutPrefix(provider.Endpoint, "unix://")
		if provider.name != kms || !isUnix {
			continue
		}
		if strings.HasPrefix(socket, "/@") { // an abstract socket
			socket = socket[1:]
		} else {
			socket, _ = staticpod.HostPath(server, socket)
		}
		p.byName[provider.Name] = &plugin{socket: socket, keys: map[string][]byte{}}
	}
	return p
}

func (p *plugins) close() {
	for _, plugin := range p.byName {
		if plugin.conn != nil {
			_ = plugin.conn.Close() // it has only read
		}
	}
}

// decrypt opens a value of the form k8s:enc:kms:VERSION:NAME:DATA.
func (p *plugins) decrypt(ctx context.Context, key string, value []byte) ([]byte, error) {
	version, rest, _ := bytes.Cut(bytes.TrimPrefix(value, []byte("k8s:enc:kms:")), []byte(":"))
	for name, plugin := range p.byName {
		data, isOfPlugin := bytes.CutPrefix(rest, []byte(name+":"))
		switch {
		case isOfPlugin && string(version) == "v1":
			return plugin.decryptV1(ctx, key, data)
		case isOfPlugin && string(version) == "v2":
			return plugin.decryptV2(ctx, key, data)
		}
	}
	return nil, errors.New("a KMS has encrypted them, and this machine's API server does not have its plugin")
}

func (p *plugin) decryptV1(ctx context.Context, key string, envelope []byte) ([]byte, error) {
	var source cryptobyte.String
	data := cryptobyte.String(envelope)
	if !data.ReadUint16LengthPrefixed(&source) {
		return nil, errEnvelope
	}
	request := appendField(appendField(nil, 1, []byte("v1beta1")), 2, source)
	secret, err := p.unwrap(ctx, "v1beta1", source, request)
	if err != nil {
		return nil, err
	}
	for _, mode := range []string{"aesgcm", "aescbc"} { // the second before Kubernetes v1.25
		if plain := (storageKey{provider: mode, secret: secret}).decrypt(key, data); isObject(plain) {
			return plain, nil
		}
	}
	return nil, errEnvelope
}

func (p *plugin) decryptV2(ctx context.Context, key string, envelope []byte) ([]byte, error) {
	fields := splitFields(envelope)
	source := fields.last(sourceField)
	request := appendField(nil, 1, source)
	request = appendField(request, 2, []byte(rand.Text())) // names the request in the plugin's log
	request = appendField(request, 3, fields.last(keyIDField))
	for _, annotation := range fields[annotationsField] {
		request = appendField(request, 4, annotation)
	}
	secret, err := p.unwrap(ctx, "v2", source, request)
	if err != nil {
		return nil, err
	}
	data := fields.last(dataField)
	if bytes.Equal(fields.last(sourceTypeField), []byte{sourceIsSeed}) && len(data) >= seedInfoSize {
		if secret, err = hkdf.Expand(sha256.New, secret, string(data[:seedInfoSize]), 32); err != nil {
			return nil, errEnvelope
		}
		data = data[seedInfoSize:]
	}
	if plain := (storageKey{provider: "aesgcm", secret: secret}).decrypt(key, data); plain != nil {
		return plain, nil
	}
	return nil, errEnvelope
}

// unwrap sends a DecryptRequest for an encrypted key.
func (p *plugin) unwrap(ctx context.Context, api string, source, request []byte) (secret []byte, err error) {
	if secret = p.keys[string(source)]; secret != nil || p.silence != nil {
		return secret, p.silence
	}
	if p.conn == nil {
		dial := func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", p.socket)
		}
		withoutTLS := grpc.WithTransportCredentials(insecure.NewCredentials())
		p.conn, err = grpc.NewClient("passthrough:///localhost", grpc.WithContextDialer(dial), withoutTLS)
		if err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, kmsTimeout)
	defer cancel()
	var in, out emptypb.Empty // they carry the fields as unknown ones
	in.ProtoReflect().SetUnknown(request)
	if err := p.conn.Invoke(ctx, "/"+api+".KeyManagementService/Decrypt", &in, &out); err != nil {
		err = fmt.Errorf("ask the KMS plugin at %s: %w", p.socket, err)
		if ctx.Err() != nil {
			p.silence = err
		}
		return nil, err
	}
	secret = splitFields(out.ProtoReflect().GetUnknown()).last(1)
	p.keys[string(source)] = secret
	return secret, nil
}

// wireFields are the contents of a Protobuf message's fields.
type wireFields map[protowire.Number][][]byte

// splitFields stops at the first damaged field.
func splitFields(message []byte) wireFields {
	fields := wireFields{}
	for {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return fields
		}
		content := message[protowire.SizeTag(number):size]
		if kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		}
		fields[number] = append(fields[number], content)
		message = message[size:]
	}
}

func (f wireFields) last(number protowire.Number) []byte {
	if list := f[number]; len(list) > 0 {
		return list[len(list)-1]
	}
	return nil
}

func appendField(message []byte, number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), content)
}
