package localbalancer

// RestoredUnit returns the unit of a worker's agent that has lost its own. Endpoint is HOST:PORT.
func (t Task) RestoredUnit(endpoint string) ([]byte, error) {
	t.registration = endpoint
	return t.unit()
}
