package nodeinfo

import "time"

// FailingService is a service of hactl that runs, but has failed at its job for a minute or longer.
type FailingService struct {
	Unit string `json:"unit"`
	// Since is by the machine's clock, and Error the text of the last attempt's error.
	Since time.Time `json:"since"`
	Error string    `json:"error"`
}
