package config

// Failover says how soon the cluster reacts to the loss of a host.
type Failover string

// The values of Failover. "" means FailoverDefault.
const (
	// FailoverDefault has the timers of Kubernetes.
	FailoverDefault Failover = "default"
	// FailoverFast shortens them, and gives each node its own DNS pod.
	FailoverFast Failover = "fast"
)

func (v *validator) failover(value Failover) {
	if value != "" {
		oneOf(v, "failover", value, []Failover{FailoverDefault, FailoverFast})
	}
}
