package usage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func (c *fakeCounts) keep(t *testing.T, log *journal) (stop func()) {
	return run(t, func(ctx context.Context) { c.Keep(ctx, "", log.logger()) })
}

func TestChangesAreSavedAfterAPauseThatGrowsWithTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newFakeCounts(), new(journal)
		c.onSave = func() (int, error) { return 512 << 10, nil }
		stop := c.keep(t, log)
		c.calls.want(t, 5*time.Second)
		c.unsaved.Store(true)
		c.calls.want(t, 5*time.Second, "10s")
		c.unsaved.Store(true)
		c.calls.want(t, time.Minute, "17s")
		stop()
		c.calls.want(t, 0)
		log.want(t, 0)
	})
}

func TestFailedSavesAreRepeatedAndLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failing atomic.Bool
		c, log := newFakeCounts(), new(journal)
		c.onSave = func() (int, error) { return 0, failWhile(&failing)() }
		stop := c.keep(t, log)
		for range 2 {
			failing.Store(true)
			c.unsaved.Store(true)
			equal(t, "warnings after one failure", len(log.after(5*time.Second)), 1)
			log.want(t, 10*time.Second)
			failing.Store(false)
			equal(t, "saves", len(c.calls.after(time.Minute)), 4)
		}
		failing.Store(true)
		c.unsaved.Store(true)
		log.after(5 * time.Second)
		stop()
		equal(t, "the last failure is logged", strings.Contains(fmt.Sprint(log.after(0)), `can't save the counts of apples"`), true)
	})
}

func TestChangeDuringTheLastSaveIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newFakeCounts(), new(journal)
		c.onSave = func() (int, error) {
			c.unsaved.Store(true)
			return 0, nil
		}
		stop := c.keep(t, log)
		c.unsaved.Store(true)
		stop()
		c.calls.want(t, 0, "0s", "0s")
		log.want(t, 0)
	})
}

func TestSavesRestWithoutTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCounts()
		c.off.Store(true)
		c.onSave = func() (int, error) { return 0, nil }
		c.keep(t, new(journal))
		c.unsaved.Store(true)
		c.calls.want(t, time.Minute)
		c.changed.Notify()
		c.calls.want(t, 0, "1m0s")
	})
}

func TestSavedWindowDoesNotGrowWhenTheClockIsSetBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "usage")
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(day)
		s := NewSet()
		s.Open("plan", 1, time.Hour).Take(1, time.Now(), false)
		time.Sleep(time.Minute)
		_, err := s.save(path)
		must(t, err)
	})
	synctest.Test(t, func(t *testing.T) {
		s := NewSet()
		table := s.Open("plan", 1, time.Hour)
		must(t, s.Load(path))
		equal(t, "the window", table.state(1, 0), "1 until 3540000")
	})
}

func TestDamagedFileIsNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "usage")
	s := NewSet()
	s.Open("plan", 1, time.Hour)
	must(t, s.Load(path))
	for name, write := range map[string]func() error{
		"no checksum":    func() error { return os.WriteFile(path, []byte(fileMagic), 0o600) },
		"wrong checksum": func() error { return os.WriteFile(path, []byte(fileMagic+strings.Repeat("\x00", 20)), 0o600) },
		"later version":  func() error { return writeFile(path, []byte("grapevine usage 2\n")) },
	} {
		must(t, write())
		equal(t, name, fmt.Sprint(s.Load(path)), path+" is damaged, or from a later version")
		equal(t, name+", without limits", NewSet().Load(path), nil)
	}
}

func loadQuotas(t *testing.T, node, path string) *Quotas {
	t.Helper()
	q := newTestQuotas()
	q.Node = node
	must(t, q.Load(path))
	return q
}

func (q *Quotas) stopCleanly() {
	stopped, stop := context.WithCancel(context.Background())
	stop()
	q.Keep(stopped, q.file, slog.New(slog.DiscardHandler))
}

func TestCountIsContinuedOnlyFromTheNodesOwnCompleteFile(t *testing.T) {
	for name, tt := range map[string]struct {
		node      string
		meanwhile func(path string) error
		continued bool
	}{
		"a restart":    {"a", func(string) error { return nil }, true},
		"another node": {"b", func(string) error { return nil }, false},
		"a copy":       {"a", func(path string) error { return os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0)) }, false},
		"a crash":      {"a", func(path string) error { return newTestQuotas().Load(path) }, false},
	} {
		path := filepath.Join(t.TempDir(), "quotas")
		before := loadQuotas(t, "a", path)
		before.take("ann", 2, 10)
		before.stopCleanly()
		must(t, tt.meanwhile(path))
		q := loadQuotas(t, tt.node, path)
		equal(t, name+": continued", q.origin == before.origin, tt.continued)
		equal(t, name+": requests", q.used("ann"), 2)
		page, _ := q.Page(Query{OnlyOwn: true})
		equal(t, name+": offered", describe(t, page.Data), fmt.Sprintf("ann %d:2", before.origin))
	}
}

func TestNodeOffersItsLastEightCountsAsItsOwn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quotas")
	for i := range 9 {
		crashing := loadQuotas(t, "a", path)
		crashing.take("ann", 1<<i, 1000)
		crashing.SaveNow()
	}
	q, other := loadQuotas(t, "a", path), newTestQuotas()
	page, _ := q.Page(Query{OnlyOwn: true})
	page.ReadOnly = true
	mustMerge(t, other, page.Counts)
	equal(t, "requests", q.used("ann"), 511)
	equal(t, "requests that are believed from an edge", other.used("ann"), 510)
	equal(t, "offered counts", strings.Count(describe(t, page.Data), "ann"), 8)
}

func TestClockBeforeTheLastSaveIsNotBelieved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quotas")
	synctest.Test(t, func(t *testing.T) {
		saved := testMonth.Start().Add(2 * day)
		before := loadQuotas(t, "a", path)
		before.Now = func() time.Time { return saved.Add(time.Hour) }
		before.SaveNow()
		q := loadQuotas(t, "a", path)
		time.Sleep(time.Minute)
		equal(t, "the date", q.Date(), saved.Add(time.Minute))
		q.wantAlarm(t, "the clock is before 2000-01-03,")
		q.Now = func() time.Time { return saved }
		equal(t, "the date of a clock that has caught up", q.Date(), saved)
		q.wantAlarm(t, "")
	})
}

func TestUndatedRequestsAreSaved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quotas")
	q := loadQuotas(t, "a", path)
	q.take("ann", 1, 10)
	q.DoubtDate()
	q.take("ann", 2, 10)
	q.SaveNow()
	equal(t, "requests", loadQuotas(t, "a", path).used("ann"), 3)
}

func TestFailedSaveRaisesAnAlarmAndIsNotComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quotas")
	q := loadQuotas(t, "a", path)
	q.stopCleanly()
	equal(t, "complete without counts", exists(path+completeSuffix), false)
	must(t, os.Mkdir(path, 0o700))
	q.take("ann", 1, 10)
	q.stopCleanly()
	equal(t, "complete after a failure", exists(path+completeSuffix), false)
	q.wantAlarm(t, "can't be saved")
	must(t, os.Remove(path))
	q.SaveNow()
	q.wantAlarm(t, "")
}

func TestQuotasWithoutAFileSaveNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	q := newTestQuotas()
	q.SaveNow()
	q.wantAlarm(t, "")
}

func TestDamagedQuotasAreMovedAside(t *testing.T) {
	path := filepath.Join(t.TempDir(), "quotas")
	must(t, os.WriteFile(path, []byte("damaged"), 0o600))
	q := newTestQuotas()
	equal(t, "loaded", q.Load(path) == nil, false)
	equal(t, "still there", exists(path), false)
	q.wantAlarm(t, "delete "+path+".damaged")

	must(t, writeFile(path, []byte(quotasMagic+"orig"+"cut head")))
	equal(t, "a block without an end is damaged", errors.Is(newTestQuotas().Load(path), errDamaged), true)
}
