package rotateca

import "slices"

// stage says which keys sign and which are trusted. Hosts in adjacent stages work together.
type stage string

const (
	trust  stage = "trust"
	sign   stage = "sign"
	finish stage = "finish"
	// A rollback takes the same steps in the other direction.
	revert   stage = "revert"
	withdraw stage = "withdraw"
)

// side is the old or the new one of a key.
type side int

const (
	oldKey side = iota
	newKey
)

func (s side) other() side { return 1 - s }

func (s side) String() string { return [...]string{"old", "new"}[s] }

// signer returns the side that signs.
func (s stage) signer() side {
	if s == sign || s == finish {
		return newKey
	}
	return oldKey
}

// final reports whether only the signer is trusted.
func (s stage) final() bool { return s == finish || s == withdraw }

// switches reports whether the stage changes the signer, rather than what is trusted.
func (s stage) switches() bool { return s == sign || s == revert }

// goal returns what the user must ask for, so that a forged record cannot end a rotation.
func (s stage) goal() Goal {
	return map[stage]Goal{finish: Finish, revert: Rollback, withdraw: Rollback}[s]
}

// onward returns the stage and those that follow it, nil for an unknown one.
func (s stage) onward() []string {
	for _, list := range [][]string{{string(trust), string(sign), string(finish)}, {string(revert), string(withdraw)}} {
		if i := slices.Index(list, string(s)); i >= 0 {
			return list[i:]
		}
	}
	return nil
}

// mayFollow reports whether a host in the stage previous can enter s. A key that was
// distrusted never comes back, and one that still signs is never distrusted.
func (s stage) mayFollow(previous stage) bool {
	return s == previous || !previous.final() && (!s.final() || s.signer() == previous.signer())
}

func (s stage) title() string {
	return map[stage]string{
		trust: "trust the old and the new keys", sign: "sign with the new keys", finish: "distrust the old keys",
		revert: "sign with the old keys again", withdraw: "distrust the new keys",
	}[s]
}
