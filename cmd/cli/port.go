package cli

import (
	"errors"
	"strconv"
)

// portValue is a flag with the number of a port. pflag's own type says of 70000 that it must be a non-negative integer.
type portValue uint16

func (p *portValue) Set(text string) error {
	n, err := strconv.ParseUint(text, 0, 16)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return errors.New("out of range: a port is a number from 1 to 65535")
	case err != nil:
		return errors.New("a port is a number from 1 to 65535")
	}
	*p = portValue(n)
	return nil
}

func (p *portValue) Type() string { return "uint16" }

func (p *portValue) String() string { return strconv.Itoa(int(*p)) }
