//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
)

var serviceColumns = []string{"change of a service that all routes use", "routes", "duration", "CPU time"}

var serviceChanges = []row{
	{"an instance comes", serviceChange(func(ctx context.Context, a *agent, i int) error { return a.announce(ctx, i+2) }).measure},
	{"a maintenance begins or ends", serviceChange(func(ctx context.Context, a *agent, i int) error {
		return a.put(ctx, "maintenance/app", map[string]any{"enabled": i%2 == 0})
	}).measure},
}

// serviceChange makes the change with the number i to the service app.
type serviceChange func(ctx context.Context, a *agent, i int) error

// measure returns the medians for changing an announced service that has one instance at first, and n routes.
func (change serviceChange) measure(ctx context.Context, a *agent, n int) ([]string, error) {
	ctx, withdraw := context.WithCancel(ctx)
	defer withdraw()
	m := &meter{agent: a}
	m.begin(ctx, mixedRoutes(n, a.backend))
	m.do(func() error { return a.announce(ctx, 1) })
	m.pause(ctx, a.settle)
	var elapsed, cpu []time.Duration
	for i := range a.writes {
		used := m.do(func() error { return change(ctx, a, i) })
		elapsed, cpu = append(elapsed, used.elapsed), append(cpu, used.cpu)
		sleep.For(ctx, 30*time.Millisecond) // a table is built at most every 20 ms
	}
	return []string{millis(median(elapsed)), millis(median(cpu))}, m.err
}

// announce announces an instance of the service app until ctx is done. It returns when the agent's table has the instance.
func (a *agent) announce(ctx context.Context, port int) error {
	body := fmt.Sprintf(`{"routeId":"app","path":"/app/{**rest}","address":"http://127.0.0.2:%d"}`, port)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://agent/v1/announce", strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := a.api.Do(request)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if strings.Contains(lines.Text(), "applied") {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("the announcement has ended with %s", response.Status), lines.Err())
}
