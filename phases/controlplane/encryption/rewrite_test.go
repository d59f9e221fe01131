package encryption

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/kube"
)

// slowWrites counts the updates that an API has at the same time.
type slowWrites struct {
	kube.API
	mu               sync.Mutex
	open, most, done int
}

func (s *slowWrites) Get(context.Context, kube.Object) error { return nil }

func (s *slowWrites) Update(context.Context, kube.Object) error {
	s.mu.Lock()
	s.open++
	s.most = max(s.most, s.open)
	s.mu.Unlock()
	time.Sleep(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	s.done++
	return nil
}

func TestLargeSecretsTakeTurns(t *testing.T) {
	const count = 40
	for size, want := range map[int64]int{1 << 10: 16, 256 << 10: 4, 1500 << 10: 1} {
		synctest.Test(t, func(t *testing.T) {
			var stale staleSecrets
			for i := range count {
				stale.names, stale.sizes = append(stale.names, fmt.Sprint("default/s", i)), append(stale.sizes, size)
			}
			api := &slowWrites{}
			if err := rewriteAll(t.Context(), api, stale); err != nil || api.most != want || api.done != count {
				t.Errorf("%d bytes each: %d at once, want %d; %d of %d rewritten, error %v", size, api.most, want, api.done, count, err)
			}
		})
	}
}
