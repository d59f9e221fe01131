package kubeletunit

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/internal/port/host"
)

// Own returns the content that hactl gives UnitFile and DropInFile on this machine.
func Own(ctx context.Context, files host.Files) (unit, settings []byte, err error) {
	binary := cmp.Or(Program(ctx, files), OwnProgram)
	if unit, err = service(binary); err != nil {
		return nil, nil, err
	}
	settings, err = dropIn(binary)
	return unit, settings, err
}
