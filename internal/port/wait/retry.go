package wait

import "context"

// Succeeds is the condition that try returns nil. An error for which passing returns false ends the
// wait; if passing is nil, none does.
func Succeeds(what string, try func(context.Context) error, passing func(error) bool) Condition {
	return Condition{What: what, Check: func(ctx context.Context) (bool, string, error) {
		err := try(ctx)
		if err != nil && (passing == nil || passing(err)) {
			return false, err.Error(), nil
		}
		return err == nil, "", err
	}}
}
