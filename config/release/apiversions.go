package release

// DropsAPI reports whether the API server of a version no longer knows an API version such as
// "scheduling.k8s.io/v1alpha2". Many that it no longer serves are still known.
func DropsAPI(version, groupVersion string) bool {
	// The first minor version of k8s.io/api without the package.
	since, dropped := map[string]string{
		"resource.k8s.io/v1alpha2":         "1.31",
		"coordination.k8s.io/v1alpha1":     "1.32",
		"networking.k8s.io/v1alpha1":       "1.34",
		"storagemigration.k8s.io/v1alpha1": "1.35",
		"autoscaling/v2beta1":              "1.36",
		"autoscaling/v2beta2":              "1.36",
		"scheduling.k8s.io/v1alpha1":       "1.36",
		"scheduling.k8s.io/v1alpha2":       "1.37",
		"apidiscovery.k8s.io/v2beta1":      "1.38",
	}[groupVersion]
	own := minor(parse(version))
	return dropped && own != "" && !Older(own, since)
}
