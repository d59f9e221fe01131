package database

import (
	"os"

	"go.etcd.io/bbolt"
)

// Current calls read with the latest values of the keys below a prefix, which ends with "/". The values are not
// copied: they are valid only during the call, and must not be changed.
func Current(db *os.File, prefix string, read func(values map[string][]byte) error) error {
	var failed error // says nothing about the database
	err := view(pathOf(db), func(tx *bbolt.Tx) error {
		values, _, err := latest(tx, []string{prefix})
		if err == nil {
			failed = read(values)
		}
		return err
	})
	if err != nil {
		return err
	}
	return failed
}
