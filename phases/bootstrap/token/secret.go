package token

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstrap "k8s.io/cluster-bootstrap/token/api"
	"k8s.io/cluster-bootstrap/token/util"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// Generate returns a new random token value.
func Generate() (config.Secret, error) {
	value, err := util.GenerateBootstrapToken()
	if err != nil {
		return "", fmt.Errorf("make a token: %w", err)
	}
	return config.Secret(value), nil
}

// ID returns the part of a token value that is not a secret, "" if the value
// does not have the shape of one.
func ID(value config.Secret) string {
	id, _, _ := config.SplitToken(value)
	return id
}

// secretName returns the name of the Secret in kube-system that keeps the
// token with this ID.
func secretName(id string) string { return util.BootstrapTokenSecretName(id) }

// Secret returns the Secret that keeps the token. Its TTL, if Expires is not
// given, counts from now. The value must have the shape of a token (see
// config.ValidateToken).
func Secret(t config.Token, now time.Time) *corev1.Secret {
	id, secret, _ := config.SplitToken(t.Value)
	data := map[string][]byte{
		bootstrap.BootstrapTokenIDKey:     []byte(id),
		bootstrap.BootstrapTokenSecretKey: []byte(secret),
	}
	set := func(key, value string) {
		if value != "" {
			data[key] = []byte(value)
		}
	}
	set(bootstrap.BootstrapTokenDescriptionKey, t.Description)
	set(bootstrap.BootstrapTokenExtraGroupsKey, strings.Join(t.Groups, ","))
	expires := t.Expires
	if expires.IsZero() && t.TTL > 0 {
		expires = now.Add(t.TTL)
	}
	if !expires.IsZero() {
		set(bootstrap.BootstrapTokenExpirationKey, expires.UTC().Format(time.RFC3339))
	}
	for _, usage := range t.Usages {
		set(bootstrap.BootstrapTokenUsagePrefix+usage, "true")
	}
	return &corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: secretName(id)},
		Type:       bootstrap.SecretTypeBootstrapToken,
		Data:       data,
	}
}

// MalformedError says that a Secret of the type of a bootstrap token does not hold
// one.
type MalformedError struct {
	Name   string // of the Secret
	Reason string
}

func (e *MalformedError) Error() string {
	return fmt.Sprintf("Secret kube-system/%s is not a bootstrap token: %s", e.Name, e.Reason)
}

// Parse reads the token from its Secret. TTL stays zero; Expires is zero for
// a token that never ends. Usages are sorted. It returns a *MalformedError
// for a Secret that is not a token.
func Parse(s *corev1.Secret) (config.Token, error) {
	bad := func(format string, args ...any) (config.Token, error) {
		return config.Token{}, &MalformedError{Name: s.Name, Reason: fmt.Sprintf(format, args...)}
	}
	if s.Type != bootstrap.SecretTypeBootstrapToken {
		return bad("its type is %q", s.Type)
	}
	id := string(s.Data[bootstrap.BootstrapTokenIDKey])
	if s.Name != secretName(id) {
		return bad("its name does not belong to its %s", bootstrap.BootstrapTokenIDKey)
	}
	t := config.Token{
		Value:       config.Secret(util.TokenFromIDAndSecret(id, string(s.Data[bootstrap.BootstrapTokenSecretKey]))),
		Description: string(s.Data[bootstrap.BootstrapTokenDescriptionKey]),
	}
	if _, _, ok := config.SplitToken(t.Value); !ok {
		return bad("its %s and %s do not have the shape of a token", bootstrap.BootstrapTokenIDKey, bootstrap.BootstrapTokenSecretKey)
	}
	if end := string(s.Data[bootstrap.BootstrapTokenExpirationKey]); end != "" {
		var err error
		if t.Expires, err = time.Parse(time.RFC3339, end); err != nil {
			return bad("its %s %q is not a time (RFC 3339)", bootstrap.BootstrapTokenExpirationKey, end)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.Data)) {
		if usage, ok := strings.CutPrefix(key, bootstrap.BootstrapTokenUsagePrefix); ok && string(s.Data[key]) == "true" {
			t.Usages = append(t.Usages, usage)
		}
	}
	if groups := string(s.Data[bootstrap.BootstrapTokenExtraGroupsKey]); groups != "" {
		t.Groups = strings.Split(groups, ",")
	}
	return t, nil
}

// listTokens returns the tokens of the cluster, sorted by ID; also those that have
// expired and are not cleaned up yet. Secrets that only look like tokens are
// returned in malformed, as errors.
func listTokens(ctx context.Context, api kube.API) (tokens []config.Token, malformed []error, err error) {
	secrets := &corev1.SecretList{}
	if err := api.List(ctx, secrets, metav1.NamespaceSystem, ""); err != nil {
		return nil, nil, err
	}
	for i := range secrets.Items {
		s := &secrets.Items[i]
		if s.Type != bootstrap.SecretTypeBootstrapToken {
			continue
		}
		t, err := Parse(s)
		if err != nil {
			malformed = append(malformed, err)
			continue
		}
		tokens = append(tokens, t)
	}
	slices.SortFunc(tokens, func(a, b config.Token) int { return strings.Compare(ID(a.Value), ID(b.Value)) })
	return tokens, malformed, nil
}

// Usable returns the first of the tokens that has a value or else one that
// lives in the cluster and that nodes may join with. The error is a
// *faults.Fault if there is none.
func Usable(ctx context.Context, api kube.API, made []config.Token, now time.Time) (config.Secret, error) {
	for _, t := range made {
		if t.Value != "" {
			return t.Value, nil
		}
	}
	tokens, _, err := listTokens(ctx, api)
	if err != nil {
		return "", err
	}
	for _, t := range tokens {
		joins := slices.Contains(t.Usages, "signing") && slices.Contains(t.Usages, "authentication") && slices.Contains(t.Groups, config.NodeGroup)
		if joins && (t.Expires.IsZero() || t.Expires.After(now)) {
			return t.Value, nil
		}
	}
	return "", faults.CodeFailed.Fault("the cluster has no bootstrap token that a node could join with", nil,
		"make one with: hactl init phase bootstrap-token")
}
