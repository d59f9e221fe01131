package cri

import "testing"

// Serve offers m over the wire until the test ends.
func Serve(t *testing.T, m Runtime) (socket string) { return serve(t, over(t, m)) }

// DialTo makes a client that speaks to m over the wire.
func DialTo(t *testing.T, m Runtime) *Client { return dial(t, Serve(t, m)) }
