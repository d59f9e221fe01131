package load

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	ledgerPath = space + "/secrets"
	ledgerPace = 250 * time.Millisecond
)

// Ledger creates objects that nothing overwrites, so that the loss of any one shows. The zero
// value is ready for use.
type Ledger struct {
	// Pace is the time between two writes. The default is 250 ms.
	Pace time.Duration

	acknowledged []string
}

// Write creates objects through the connections of a load until stop is called.
func (g *Ledger) Write(ctx context.Context, l *Load) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var writing sync.WaitGroup
	writing.Go(func() {
		for tick := time.Tick(cmp.Or(g.Pace, ledgerPace)); ctx.Err() == nil; <-tick {
			name := "entry-" + strings.ToLower(rand.Text()) // other ledgers may have written to this cluster
			if _, err := l.do(ctx, 1, http.MethodPost, ledgerPath, "application/json", `{"metadata":{"name":"`+name+`"}}`); err == nil {
				g.acknowledged = append(g.acknowledged, name)
			}
		}
	})
	return func() { cancel(); writing.Wait() }
}

// Verify returns how many writes were acknowledged, and an error unless all of them are stored.
func (g *Ledger) Verify(ctx context.Context, l *Load) (int, error) {
	var list struct {
		Items []struct{ Metadata struct{ Name string } }
	}
	data, err := l.do(ctx, 1, http.MethodGet, ledgerPath, "", "")
	if err := errors.Join(err, json.Unmarshal(data, &list)); err != nil {
		return 0, err
	}
	stored := map[string]bool{}
	for _, item := range list.Items {
		stored[item.Metadata.Name] = true
	}
	if len(g.acknowledged) == 0 {
		return 0, errors.New("no write was acknowledged")
	}
	for _, name := range g.acknowledged {
		if !stored[name] {
			err = errors.Join(err, errors.New(name+" is lost"))
		}
	}
	return len(g.acknowledged), err
}

// Acknowledged returns the number of writes so far. No Write may be running.
func (g *Ledger) Acknowledged() int { return len(g.acknowledged) }
