package recreate

// upgradeDefinition converts a CustomResourceDefinition from v1beta1, which API servers store but do not serve, to v1.
// It follows k8s.io/apiextensions-apiserver v0.37, pkg/apis/apiextensions/v1/conversion.go, and keeps all other fields.
func upgradeDefinition(crd tree) {
	spec := branch(crd, "spec")
	if text(crd, "apiVersion") != "apiextensions.k8s.io/v1beta1" || spec == nil {
		return
	}
	crd["apiVersion"] = "apiextensions.k8s.io/v1"
	if spec["versions"] == nil {
		spec["versions"] = []any{tree{"name": spec["version"], "served": true, "storage": true}}
	}
	// What all versions have in common is stored only once.
	common := map[string]string{
		"validation": "schema", "subresources": "subresources",
		"additionalPrinterColumns": "additionalPrinterColumns", "selectableFields": "selectableFields",
	}
	for old, key := range common {
		for _, version := range branches(spec, "versions") {
			if spec[old] != nil {
				version[key] = spec[old]
			}
		}
		drop(spec, old)
	}
	for _, version := range branches(spec, "versions") {
		for _, column := range branches(version, "additionalPrinterColumns") {
			move(column, "JSONPath", column, "jsonPath")
		}
	}
	drop(spec, "version")
	if !field[bool](spec, "preserveUnknownFields") {
		drop(spec, "preserveUnknownFields")
	}
	if conversion := branch(spec, "conversion"); conversion != nil {
		webhook := tree{}
		move(conversion, "webhookClientConfig", webhook, "clientConfig")
		move(conversion, "conversionReviewVersions", webhook, "conversionReviewVersions")
		conversion["webhook"] = webhook
		dropEmpty(conversion, "webhook")
	}
}

func move(from tree, key string, to tree, newKey string) {
	if value, found := from[key]; found {
		delete(from, key)
		to[newKey] = value
	}
}
