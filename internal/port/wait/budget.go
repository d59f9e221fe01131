package wait

import "time"

// The time budgets. Which one applies depends on what follows from a missing answer.
const (
	// Connect is how long a machine's kernel may take to accept a connection or to acknowledge data.
	// That does not depend on how busy a server is, and covers one lost packet.
	Connect = 3 * time.Second
	// Prompt is how long an answer may take that only informs, or chooses among equals.
	Prompt = 5 * time.Second
	// Busy is how long a busy server gets if its silence would end a command or switch off a guard.
	Busy = 15 * time.Second
	// Outage is how long requests are repeated while servers restart.
	Outage = time.Minute
)
