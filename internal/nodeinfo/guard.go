package nodeinfo

// Guard is what a node's flannel says of its rules against strangers.
type Guard struct {
	// Routes are the ranges that may route to pods, with commas between them, "none", or "" without such a rule.
	Routes string `json:"routes,omitempty"`
	// Unheard are the addresses of nodes for whose sake the tunnel still admits any sender.
	Unheard []string `json:"unheard,omitempty"`
	// SharesPort says that the tunnel admits any sender, because another one uses the same port.
	SharesPort bool `json:"sharesPort,omitempty"`
}
