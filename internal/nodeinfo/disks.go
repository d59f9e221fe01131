package nodeinfo

// Disks says where a machine's disks are encrypted.
type Disks struct {
	// EncryptedData says that the cluster's data or keys are on an encrypted disk, or would be.
	EncryptedData bool `json:"encryptedData,omitempty"`
	// EncryptedSnapshots says that all places to which a keyless snapshot writes are encrypted too.
	EncryptedSnapshots bool `json:"encryptedSnapshots,omitempty"`
}

// Exposes reports whether a keyless snapshot would take this machine's data from an encrypted disk to a plain one.
func (d Disks) Exposes() bool { return d.EncryptedData && !d.EncryptedSnapshots }
