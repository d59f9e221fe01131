package textfile

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MaxSize is the size limit of a text file, in bytes.
const MaxSize = 4 << 20

// SizeError reports that an input exceeds its limit, which is a whole number of MiB.
type SizeError struct {
	Limit int64 // in bytes
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("it is larger than the limit of %d MiB", e.Limit>>20)
}

// Fix returns what to do about it.
func (e *SizeError) Fix() []string { return []string{"check that this is the right file"} }

// ReadAll reads r to its end. It returns a *SizeError after more than limit bytes.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, &SizeError{Limit: limit}
	}
	return data, nil
}

// ReadRaw returns the undecoded content of a file of up to limit bytes. Pipes and
// devices, which may never end, are read up to MaxSize. The error is an
// *fs.PathError, which wraps a *SizeError for a larger file.
func ReadRaw(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		limit = min(limit, MaxSize)
	}
	content := bytes.Buffer{}
	size := info.Size()
	if size <= limit {
		content.Grow(int(size) + bytes.MinRead)
		if size, err = content.ReadFrom(io.LimitReader(f, limit+1)); err != nil {
			return nil, err
		}
	}
	if size > limit {
		return nil, &fs.PathError{Op: "read", Path: name, Err: &SizeError{Limit: limit}}
	}
	return content.Bytes(), nil
}

// Read returns the decoded content of a file of up to MaxSize bytes.
func Read(name string) ([]byte, error) {
	data, err := ReadRaw(name, MaxSize)
	return Decode(data), err
}
