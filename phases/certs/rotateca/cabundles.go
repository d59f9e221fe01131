package rotateca

import (
	"context"
	"net/url"
	"slices"
)

// bundleHolder is the part of an object that tells API servers which CAs to trust when they call
// a webhook or an aggregated API server.
type bundleHolder struct {
	Metadata struct{ Name string }
	Webhooks []webhook
	Spec     struct {
		CABundle   []byte
		Conversion struct{ Webhook webhook }
	}
}

type webhook struct{ ClientConfig struct{ CABundle []byte } }

func (h *bundleHolder) bundles() [][]byte {
	list := [][]byte{h.Spec.CABundle}
	for _, w := range append(h.Webhooks, h.Spec.Conversion.Webhook) {
		list = append(list, w.ClientConfig.CABundle)
	}
	return list
}

// staleBundles returns the objects whose caBundle would keep trusting a CA that no longer signs.
func (t *Task) staleBundles(ctx context.Context) (list []Dependent, _ error) {
	const admission = "/apis/admissionregistration.k8s.io/v1/"
	stale := func(bundle []byte) bool { return t.plan.trustsOther(bundle, t.stage().signer()) }
	if !slices.ContainsFunc(t.plan.keys(), func(k Key) bool { return k != ServiceAccount }) {
		return nil, nil
	}
	for _, kind := range []struct{ name, path, page string }{
		{"APIService", apiServicesPath, "250"},
		{"CustomResourceDefinition", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "10"}, // each can have a megabyte
		{"MutatingWebhookConfiguration", admission + "mutatingwebhookconfigurations", "250"},
		{"ValidatingWebhookConfiguration", admission + "validatingwebhookconfigurations", "250"},
	} {
		err := eachItem(ctx, t.api, kind.path, url.Values{"limit": {kind.page}}, func(h *bundleHolder) error {
			if slices.ContainsFunc(h.bundles(), stale) {
				list = append(list, Dependent{kind.name, h.Metadata.Name, "update"})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}
