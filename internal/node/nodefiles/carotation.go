package nodefiles

// The files of a CA rotation, in the certificates directory.
const (
	// RotationKey decrypts the new keys that the first control plane has published.
	RotationKey = "rotation.key"
	// SignerCert holds the CA that signs while ca.crt has two.
	SignerCert = "ca-signer.crt"
)
