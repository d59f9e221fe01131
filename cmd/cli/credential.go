package cli

import (
	"fmt"
	"time"

	"github.com/hactl/hactl/app"
)

// NoteExpiry tells a person at a terminal when a printed credential ends. Scripts get no note,
// because they may capture both streams as the credential.
func (h *Program) NoteExpiry(credential string, end time.Time, command string) {
	if !h.Kubeadm && h.width() > 0 {
		fmt.Fprintln(h.Err, app.ExpiryNote(credential, end, command))
	}
}

// DatedKubeconfig returns a kubeconfig as a result, with a comment on when it ends.
func (h *Program) DatedKubeconfig(kubeconfig, command string) Credential {
	end := app.KubeconfigExpiry(kubeconfig)
	if !end.IsZero() && !h.Kubeadm {
		h.NoteExpiry("The kubeconfig", end, command)
		kubeconfig += "# " + app.ExpiryNote("This kubeconfig", end, command) + "\n"
	}
	return Credential{"kubeconfig": kubeconfig}
}
