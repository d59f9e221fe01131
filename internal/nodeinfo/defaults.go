package nodeinfo

// DefaultState is what a host has of a timer that it gets by default.
type DefaultState string

// The states.
const (
	DefaultMissing DefaultState = ""
	DefaultPresent DefaultState = "present"
	// DefaultStopped says that the timer's unit exists, but that someone has stopped, disabled or masked it.
	DefaultStopped DefaultState = "stopped"
	// DefaultUnsuited says that the timer could not do its work on this host.
	DefaultUnsuited DefaultState = "unsuited"
	// DefaultDeclined says that someone has removed it with hactl's command for that.
	DefaultDeclined DefaultState = "declined"
	// DefaultFailed says that its installation has failed, or was interrupted.
	DefaultFailed DefaultState = "failed"
)

// HasUnit reports whether the timer's unit exists.
func (s DefaultState) HasUnit() bool { return s == DefaultPresent || s == DefaultStopped }
