package config

// Profile names a set of settings.
type Profile string

// The profiles. "" means ProfileDefault for a new cluster, and no change for a running one.
const (
	// ProfileDefault has kubeadm's settings.
	ProfileDefault Profile = "default"
	// ProfileHardened follows the CIS Kubernetes Benchmark.
	ProfileHardened Profile = "hardened"
)

// Switch is a boolean setting that can be left out. Unlike a *bool, it compares by value.
type Switch uint8

// The values of a Switch.
const (
	Unset Switch = iota
	On
	Off
)

// SwitchOf converts an optional boolean.
func SwitchOf(value *bool) Switch {
	switch {
	case value == nil:
		return Unset
	case *value:
		return On
	}
	return Off
}

// Bool is the reverse of SwitchOf.
func (s Switch) Bool() *bool {
	if s == Unset {
		return nil
	}
	return new(s == On)
}

// Hardened reports whether the cluster has ProfileHardened.
func (h HighAvailability) Hardened() bool { return h.Profile == ProfileHardened }

// WantsEncryption reports whether the settings ask for Secrets to be encrypted at rest.
func (h HighAvailability) WantsEncryption() bool {
	return h.SecretsEncryption == On || h.SecretsEncryption == Unset && h.Hardened()
}
