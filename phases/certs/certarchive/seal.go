package certarchive

import (
	"bytes"
	"fmt"
	"io"

	"github.com/hactl/hactl/internal/certs/sealed"
)

// maxSealed is the largest archive that is read, in bytes.
const maxSealed = 2 * maxTotal

// seal encrypts data. It returns a *faults.Fault if the lock cannot be used.
func seal(l sealed.Lock, plain []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := sealed.Encrypt(&out, l)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(plain); err != nil {
		return nil, fmt.Errorf("encrypt the archive: %w", err)
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("encrypt the archive: %w", err)
	}
	return out.Bytes(), nil
}

// unseal decrypts what seal made, all of it or nothing. See sealed.Decrypt for the
// errors.
func unseal(k sealed.Key, data []byte) ([]byte, error) {
	r, err := sealed.Decrypt(bytes.NewReader(data), k)
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(r, maxTotal+1))
	if err != nil {
		return nil, err
	}
	if len(plain) > maxTotal {
		return nil, fmt.Errorf("%w: it holds more than %d bytes", sealed.ErrDamaged, maxTotal)
	}
	return plain, nil
}
