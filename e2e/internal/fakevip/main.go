//go:build linux

// Command fakevip imitates kube-vip v1.2 in its mode ARP, as a static pod of a control plane:
//
//   - It reads admin.conf once, and talks only to its own host's API server, at 127.0.0.1.
//   - The holder of the Lease adds the address as a /32, and announces it. It never asks /readyz.
//   - On SIGTERM, it drops the address and releases the Lease.
//   - A holder that cannot renew the Lease drops the address and exits. A follower keeps trying.
//   - With a wrong interface, it exits with 0.
//
// It reads kube-vip's variables address, vip_interface and vip_nodename, and has its default times.
package main

import (
	"context"
	"log"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	leaseDuration = 15 * time.Second
	renewDeadline = 10 * time.Second
	retryPeriod   = 2 * time.Second
	// jitter is the longest addition to a follower's retryPeriod (client-go v0.37, tools/leaderelection).
	jitter         = retryPeriod * 12 / 10
	announcePeriod = 3 * time.Second
)

func main() {
	log.SetFlags(log.Lmicroseconds)
	link, err := net.InterfaceByName(os.Getenv("vip_interface"))
	if err != nil {
		log.Printf("checking interface %s: %v", os.Getenv("vip_interface"), err)
		return
	}
	vip := address{link, netip.MustParseAddr(os.Getenv("address"))}
	l, err := newLock(os.Getenv("vip_nodename"))
	if err != nil {
		log.Fatal(err)
	}
	_ = vip.drop() // a killed holder leaves it behind
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for l.take(ctx) != nil {
		if !pause(ctx, retryPeriod+rand.N(jitter)) {
			return
		}
	}
	log.Print("leading")
	if err := vip.add(); err != nil {
		log.Fatal(err)
	}
	go func() {
		for ok := true; ok; ok = pause(ctx, announcePeriod) {
			if err := vip.announce(); err != nil {
				log.Print(err)
			}
		}
	}()
	lead(ctx, l)
	log.Print("dropping the address: ", vip.drop())
	if ctx.Err() == nil {
		log.Fatal("lost the Lease")
	}
	log.Print("releasing the Lease: ", l.release())
}

// lead renews the Lease until ctx ends, or until that has failed for too long.
func lead(ctx context.Context, l *lock) {
	for renewed := true; renewed && pause(ctx, retryPeriod); {
		limited, cancel := context.WithTimeout(ctx, renewDeadline)
		for renewed && l.take(limited) != nil {
			renewed = pause(limited, retryPeriod)
		}
		cancel()
	}
}

// pause reports whether d has passed before the end of ctx.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
