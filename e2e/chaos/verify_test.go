//go:build linux

package main

import (
	"errors"
	"testing"
	"time"
)

func TestSameView(t *testing.T) {
	good := view{cluster: 1, leader: 2, members: []string{"cp-1/1", "cp-2/2"}}
	with := func(change func(*view)) []view {
		other := good
		change(&other)
		return []view{good, other}
	}
	for _, c := range []struct {
		name, reason string
		views        []view
		want         []string
		ok           bool
	}{
		{"Same", "both see the same", []view{good, good}, []string{"cp-1", "cp-2"}, true},
		{"Stale", "a member that should not exist", []view{good, good}, []string{"cp-1"}, false},
		{"Missing", "a member is missing", []view{good, good}, []string{"cp-1", "cp-2", "cp-3"}, false},
		{"TwoClusters", "different cluster IDs", with(func(v *view) { v.cluster = 9 }), []string{"cp-1", "cp-2"}, false},
		{"TwoLeaders", "different leaders", with(func(v *view) { v.leader = 9 }), []string{"cp-1", "cp-2"}, false},
		{"OtherID", "different member IDs", with(func(v *view) { v.members = []string{"cp-1/1", "cp-2/9"} }), []string{"cp-1", "cp-2"}, false},
		{"Learner", "a learner does not vote", []view{{leader: 1, members: []string{described("cp-1", true)}}}, []string{"cp-1"}, false},
		{"NeverStarted", "the member has no name", []view{{leader: 1, members: []string{described("", false)}}}, []string{"cp-1"}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := sameView(c.views, c.want); (err == nil) != c.ok {
				t.Errorf("%s: %v", c.reason, err)
			}
		})
	}
}

func TestLostWrites(t *testing.T) {
	there := map[string]bool{objectName(1): true, objectName(3): true}
	if err := lostWrites([]int{1, 3}, there); err != nil {
		t.Error(err)
	}
	if lostWrites([]int{1, 2, 3}, there) == nil {
		t.Error("write 2 is lost, but there is no error")
	}
}

func TestLoadMeasuresTheLongestGap(t *testing.T) {
	begin := time.Unix(1000, 0)
	at := func(s float64) time.Time { return begin.Add(time.Duration(s * float64(time.Second))) }
	l := &load{}
	l.resetGap(begin)
	for _, w := range []struct {
		second float64
		err    error
	}{{1, nil}, {2, errors.New("cut")}, {4, nil}, {4.5, nil}} {
		l.recordWrite(int(w.second*10), w.err, at(w.second))
	}
	if gap, _ := l.longestGap(at(5)); gap != 3*time.Second {
		t.Errorf("the longest gap is %s, want the one from 1 to 4", gap)
	}
	if gap, _ := l.longestGap(at(9)); gap != 4500*time.Millisecond {
		t.Errorf("the longest gap is %s, want the one that continues", gap)
	}
	if got := len(l.acknowledgedWrites()); got != 3 {
		t.Errorf("%d acknowledged writes, want 3", got)
	}
	l.resetGap(at(9))
	if gap, _ := l.longestGap(at(9.5)); gap != 500*time.Millisecond {
		t.Errorf("after a reset the gap is %s", gap)
	}
}

func TestCheckRate(t *testing.T) {
	for _, c := range []struct {
		name, reason  string
		writes, reads int
		ok            bool
	}{
		{"Busy", "well above the rate", 100, 100, true},
		{"NoWrites", "nothing was written", 0, 100, false},
		{"NoReads", "too few reads", 100, 2, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := checkRate(c.writes, c.reads, 10*time.Second); (err == nil) != c.ok {
				t.Errorf("%s: %v", c.reason, err)
			}
		})
	}
}
