package fleet

import (
	"errors"
	"io"
	"os"
	"sync"

	"github.com/klauspost/compress/gzip"

	"github.com/hactl/hactl/internal/faults"
)

// packedFiles compresses each cargo once for all hosts. The files have no names, so nothing is left of them.
type packedFiles struct {
	mu    sync.Mutex
	bySum map[string]Cargo
	files []*os.File
}

// of returns a cargo with the size and the content of the compressed form.
func (p *packedFiles) of(c Cargo) (Cargo, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if packed, has := p.bySum[c.SHA256]; has {
		return packed, nil
	}
	file, size, err := pack(c)
	if err != nil {
		return c, faults.CodeFailed.Fault("cannot compress "+c.Name+" on this machine", err, "check that "+os.TempDir()+" has room, or set TMPDIR")
	}
	c.Size, c.Write = size, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(file, 0, size))
		return err
	}
	if p.bySum == nil {
		p.bySum = map[string]Cargo{}
	}
	p.bySum[c.SHA256], p.files = c, append(p.files, file)
	return c, nil
}

func pack(c Cargo) (_ *os.File, size int64, _ error) {
	file, err := os.CreateTemp("", "hactl-upload-")
	if err != nil {
		return nil, 0, err
	}
	packer := gzip.NewWriter(file)
	if err = errors.Join(os.Remove(file.Name()), c.Write(packer), packer.Close()); err == nil {
		size, err = file.Seek(0, io.SeekCurrent)
	}
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, size, nil
}

func (p *packedFiles) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, file := range p.files {
		_ = file.Close() // they were only read
	}
	p.bySum, p.files = nil, nil
}
