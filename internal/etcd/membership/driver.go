package membership

import (
	"cmp"
	"context"
	"errors"
	"io/fs"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Made is what a run has done so far and may have to undo.
type Made struct {
	endpoints []string // of the other members; empty until a change began
	dir       bool     // the data directory itself
	released  bool     // the turn was released, as far as possible
	before    int
}

// Before is how many members voted before this run gave this machine's its
// vote; zero if it did not.
func (m *Made) Before() int { return m.before }

// connect finds the cluster's etcd and dials it. The caller closes.
func (m *Member) connect(ctx context.Context) (*Join, func() error, error) {
	endpoints, err := m.Find(ctx)
	if err != nil {
		return nil, nil, err
	}
	return m.dial(ctx, endpoints)
}

func (m *Member) dial(ctx context.Context, endpoints []string) (*Join, func() error, error) {
	cluster, hangUp, err := m.Dial(ctx, endpoints)
	if err != nil {
		return nil, nil, err
	}
	return m.Join(cluster, endpoints), hangUp, nil
}

// Observe returns Done if this machine's member votes and runs as it should. It
// asks etcd only if the machine has a member: without one, Apply has work to do
// in any case.
func (m *Member) Observe(ctx context.Context) (_ workflow.State, err error) {
	in, err := m.Machine.OnDisk(ctx)
	if err != nil || in == nil {
		return workflow.Missing, err
	}
	if right, err := m.Machine.IsRight(ctx, *in); err != nil || !right {
		return workflow.Missing, err
	}
	j, hangUp, err := m.connect(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	v, err := j.readAgain(ctx)
	if err != nil || !v.Joined() {
		return workflow.Missing, err // if it votes, its data is not here
	}
	if v.Data != nil && !m.Made.released && m.turn().Held(ctx) {
		return workflow.Missing, nil // the others wait for a run that was killed
	}
	return workflow.Done, nil
}

// readAgain is ReadState. After Apply, etcd answered a moment ago, so it gets time to answer
// again: a busy machine can take longer than a connection may.
func (j *Join) readAgain(ctx context.Context) (v View, err error) {
	if j.own.Made.endpoints == nil {
		return j.ReadState(ctx)
	}
	waited := wait.For(ctx, j.own.Timeouts.Etcd, wait.Condition{
		What: "etcd answers", LimitName: limitEtcd,
		Check: func(ctx context.Context) (bool, string, error) {
			v, err = j.ReadState(ctx)
			return !errors.Is(err, etcd.ErrUnreachable), "no member answers", nil
		},
	})
	return v, cmp.Or(err, waited)
}

// Check refuses a join that would be unsafe or would fail, and warns of dead
// members that etcd can do without. It returns the state that it found, and
// changes nothing.
func (m *Member) Check(ctx context.Context) (found View, err error) {
	err = m.withState(ctx, func(j *Join, v View, _ etcd.Course) error {
		found = v
		j.warnOfDead(ctx, v)
		return nil
	})
	return found, err
}

// withState runs f with a connection to etcd and the state there, unless a join
// would be unsafe or would fail.
func (m *Member) withState(ctx context.Context, f func(*Join, View, etcd.Course) error) (err error) {
	j, hangUp, err := m.connect(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	v, err := j.ReadState(ctx)
	if err != nil {
		return err
	}
	course, err := j.decide(ctx, v)
	if err != nil {
		return err
	}
	if course != etcd.CourseResume && v.Data == nil {
		if err := m.CheckSpace(ctx, v.Report); err != nil {
			return err
		}
	}
	return f(j, v, course)
}

// decide returns how to continue, or why a join would be unsafe or would fail.
// Replacing a dead member only needs the present quorum.
func (j *Join) decide(ctx context.Context, v View) (etcd.Course, error) {
	c, err := j.Course(ctx, v)
	if err != nil || c == etcd.CourseResume || c == etcd.CourseReplace {
		return c, err
	}
	if j.blocked(v) == nil {
		return c, nil
	}
	return c, j.blocked(j.confirmed(ctx, v))
}

// Apply adds the member as a learner, starts it, and gives it its vote when it
// is in sync. It goes on from wherever an earlier run ended.
func (m *Member) Apply(ctx context.Context) error {
	return m.withState(ctx, func(j *Join, v View, course etcd.Course) error {
		m.Made.endpoints = j.endpoints
		j.shareHistory(ctx, v.Report)
		switch {
		case m.API == nil:
			return j.startAndPromote(ctx, v, course)
		case course != etcd.CourseResume || !v.Own.Learner && v.Report.Answers(v.Own.ID):
			return j.inTurn(ctx) // a member that works may have to restart
		}
		defer func() { // that of a run which was killed
			m.Made.released = true
			m.turn().Release(ctx)
		}()
		return j.startAndPromote(ctx, v, course)
	})
}

// shareHistory gives this machine the records of the cluster's recoveries, before it gets the data. A dry run has no store.
func (j *Join) shareHistory(ctx context.Context, r etcd.Report) {
	store, isStore := j.cluster.(history.Store)
	if !isStore || !r.HasQuorum() {
		return
	}
	if err := history.Share(ctx, j.own.Files, store, history.FormatID(r.ClusterID)); err != nil && ctx.Err() == nil {
		workflow.Warn(ctx, "this machine may not know of the cluster's recoveries: "+err.Error())
	}
}

func (j *Join) startAndPromote(ctx context.Context, v View, course etcd.Course) error {
	id, err := j.Start(ctx, v, course)
	if err != nil {
		return err
	}
	before, err := j.Promote(ctx, id)
	j.own.Made.before = max(j.own.Made.before, before)
	return err
}

// inTurn adds, starts and promotes the member while this machine holds the
// turn: etcd takes one learner at a time (etcd v3.7, --max-learners).
func (j *Join) inTurn(ctx context.Context) error {
	ctx, end, err := j.own.turn().Hold(ctx)
	if err != nil {
		return err
	}
	defer func() {
		j.own.Made.released = true
		end()
	}()
	// The state may have changed during the wait for the turn.
	v, err := j.ReadMembers(ctx)
	if err != nil {
		return err
	}
	course, err := j.decide(ctx, v)
	if err != nil {
		return err
	}
	if err := j.startAndPromote(ctx, v, course); err != nil || course != etcd.CourseResume {
		return err
	}
	return j.serves(ctx)
}

// serves returns when this machine's member, which may have restarted, answers: only then may
// another one pause.
func (j *Join) serves(ctx context.Context) error {
	err := wait.For(ctx, j.own.Timeouts.ControlPlane, wait.Condition{
		What: "this " + j.own.Words.Machine + "'s etcd member answers", LimitName: limitStart, Progress: j.own.progress(),
		Check: func(ctx context.Context) (bool, string, error) {
			err := j.cluster.Serves(ctx, j.own.ClientURL())
			if errors.Is(err, etcd.ErrUnreachable) {
				return false, err.Error(), j.own.crashed(ctx)
			}
			return err == nil, "", err
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return j.own.Words.NotStarted(late)
	}
	return err
}

// Undo removes this machine's member as long as it has no vote, if this run
// began a change.
func (m *Member) Undo(ctx context.Context) (err error) {
	if len(m.Made.endpoints) == 0 {
		return nil
	}
	j, hangUp, err := m.dial(ctx, m.Made.endpoints)
	if err != nil {
		return m.notRemoved(err)
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	return j.Rollback(ctx)
}

// Put makes the data directory and starts the member with that configuration,
// unless it is there already.
func (m *Member) Put(ctx context.Context, in etcd.Initial) error {
	right, err := m.Machine.IsRight(ctx, in)
	if err != nil {
		return err
	}
	if _, err := m.Files.Stat(ctx, m.DataDir); errors.Is(err, fs.ErrNotExist) {
		right, m.Made.dir = false, true
	} else if err != nil {
		return err
	}
	if right {
		return nil
	}
	return m.Machine.Put(ctx, in)
}

// turn is that of adding the member.
func (m *Member) turn() Turn {
	return Turn{
		API: m.API, Name: m.Name, Now: m.Now, What: "this " + m.Words.Machine + " may add its etcd member",
		Limit: m.Timeouts.ControlPlane + 2*m.Timeouts.Etcd, Again: m.Words.Again,
	}
}
