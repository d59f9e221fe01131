// Package peer asks single members of etcd over HTTP, without the client: also members that have no
// quorum.
package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/hactl/hactl/etcd"
)

// presenceLimit is the timeout of one question to a peer URL.
const presenceLimit = 5 * time.Second

// Presence asks the member behind a peer URL for the voting members, and each of them
// whether it runs with a certificate that is valid now. Peer URLs answer without a
// quorum, unlike client URLs (etcd v3.7, server/etcdserver/api/etcdhttp).
func Presence(ctx context.Context, read func(context.Context, string) ([]byte, error), c etcd.Credentials, peerURL string) (voters, present []etcd.Member, err error) {
	settings, err := c.Settings(ctx, read)
	if err != nil {
		return nil, nil, err
	}
	client := &http.Client{Timeout: presenceLimit, Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}}
	data, err := get(ctx, client, peerURL+"/members")
	if err != nil {
		return nil, nil, err
	}
	var list []struct {
		ID       uint64   `json:"id"`
		Name     string   `json:"name"`
		PeerURLs []string `json:"peerURLs"`
		Learner  bool     `json:"isLearner"`
	}
	if err := json.Unmarshal(data, &list); err != nil {
		return nil, nil, fmt.Errorf("read the member list of %s: %w", peerURL, err)
	}
	answers := make(chan *etcd.Member, len(list))
	for _, m := range list {
		member := etcd.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, Learner: m.Learner}
		if m.Learner {
			answers <- nil
			continue
		}
		voters = append(voters, member)
		go func() {
			for _, url := range member.PeerURLs {
				if _, err := get(ctx, client, url+"/version"); err == nil {
					answers <- &member
					return
				}
			}
			answers <- nil
		}()
	}
	for range list {
		if m := <-answers; m != nil {
			present = append(present, *m)
		}
	}
	slices.SortFunc(voters, etcd.ByName)
	slices.SortFunc(present, etcd.ByName)
	return voters, present, nil
}

// get returns at most a megabyte of an answer with status 200.
func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", url, resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, 1<<20))
}
