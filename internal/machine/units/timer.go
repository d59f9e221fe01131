package units

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// Scheduled is a service with the timer that starts it: NAME.service and NAME.timer.
type Scheduled struct {
	Name string
	// Service is the unit of the service. Its comment and description are the timer's, too.
	Service          Service
	Calendar, Jitter string // see Timer
}

// Dir is where the administrator's unit files are.
const Dir = "/etc/systemd/system/"

func (s Scheduled) render() (service, timer []byte, err error) {
	s.Service.Once = true
	service, err = s.Service.Render()
	if err != nil {
		return nil, nil, err
	}
	timer, err = Timer{Comment: s.Service.Comment, Description: s.Service.Description, Calendar: s.Calendar, Jitter: s.Jitter}.Render()
	return service, timer, err
}

// Installed reports whether both files are as Install would write them and the timer runs with them.
func (s Scheduled) Installed(ctx context.Context, h host.Host) (bool, error) {
	service, timer, err := s.render()
	if err != nil {
		return false, err
	}
	return Runs(ctx, h, s.Name+".timer", host.Content{Path: Dir + s.Name + ".service", Data: service}, host.Content{Path: Dir + s.Name + ".timer", Data: timer})
}

// Install writes the files and starts the timer.
func (s Scheduled) Install(ctx context.Context, h host.Host) error {
	service, timer, err := s.render()
	if err != nil {
		return err
	}
	if err := writeUnit(ctx, h, Dir+s.Name+".service", service); err != nil {
		return err
	}
	return Start(ctx, h, Dir+s.Name+".timer", timer)
}

// RemoveScheduled stops the timer and the service, and removes their files.
func RemoveScheduled(ctx context.Context, h host.Host, name string) error {
	return errors.Join(Remove(ctx, h, Dir+name+".timer"), Remove(ctx, h, Dir+name+".service"))
}

// Period returns the time between two runs of a timer, zero if the user has given it a
// drop-in or a schedule that hactl does not write.
func Period(ctx context.Context, files host.Files, timer string) time.Duration {
	data, err := files.ReadFile(ctx, Dir+timer)
	if err != nil || nodefiles.Any(ctx, files, Dir+timer+".d") {
		return 0
	}
	_, calendar, _ := strings.Cut(string(data), "\nOnCalendar=")
	calendar, _, _ = strings.Cut(calendar, "\n")
	return map[string]time.Duration{
		"daily": 24 * time.Hour, "hourly": time.Hour, "*:0/15": 15 * time.Minute,
		"minutely": time.Minute, "*:*:0/15": 15 * time.Second,
	}[calendar]
}
