package health

import (
	"context"
	"time"
)

// Reached asks one server over the network.
func Reached(ctx context.Context, url string, ca []byte) APIServer {
	return (&Task{Now: time.Now}).ReachEndpoint(ctx, url, ca)
}
