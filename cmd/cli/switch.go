package cli

import (
	"strconv"

	"github.com/hactl/hactl/config"
)

// switchValue is a boolean flag that knows whether it was given.
type switchValue config.Switch

func (v *switchValue) Type() string { return "bool" }

func (v *switchValue) IsBoolFlag() bool { return true }

func (v *switchValue) String() string { return strconv.FormatBool(config.Switch(*v) == config.On) }

func (v *switchValue) Set(text string) error {
	isOn, err := strconv.ParseBool(text)
	if err == nil {
		*v = switchValue(config.SwitchOf(&isOn))
	}
	return err
}
