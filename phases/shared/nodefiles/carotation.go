package nodefiles

import "github.com/hactl/hactl/internal/state"

// The files of a CA rotation, in the certificates directory.
const (
	// RotationState holds the node's stage and, until the last one, the old and new keys.
	RotationState = state.RotationName
	// RotationKey decrypts the new keys that the first control plane has published.
	RotationKey = "rotation.key"
	// SignerCert holds the CA that signs while ca.crt has two.
	SignerCert = "ca-signer.crt"
)
