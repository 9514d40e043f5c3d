package dirgate

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestBusyDirectoryRefusesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := For(t.TempDir())
		var all sync.WaitGroup
		for range 10 * Limit {
			all.Go(func() {
				if err := g.Enter(t.Context()); err != nil {
					t.Error(err)
					return
				}
				defer g.Leave()
				if n := g.running.Load(); n > Limit {
					t.Errorf("%d operations are in progress", n)
				}
				time.Sleep(2 * time.Second)
			})
		}
		all.Wait()
	})
}

func TestHangsAreBoundedAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const directories = 50
		root := t.TempDir()
		var stuck []*Gate
		for i := range directories {
			g := For(fmt.Sprint(root, i))
			for g.Enter(t.Context()) == nil {
				stuck = append(stuck, g)
			}
		}
		if len(stuck) > totalLimit+directories || len(Hanging()) != directories {
			t.Errorf("%d operations are stuck in %d directories", len(stuck), len(Hanging()))
		}
		if _, err := Do(For(root), time.Now); err != nil {
			t.Errorf("a healthy directory: %v", err)
		}
		for _, g := range stuck {
			g.Leave()
		}
		if _, err := Do(stuck[0], time.Now); err != nil || len(Hanging()) > 0 {
			t.Errorf("after the hang: got %v and %v", err, Hanging())
		}
	})
}

func TestWaitersOutlastAStall(t *testing.T) {
	for stall, want := range map[time.Duration]error{6 * time.Second: nil, 29 * time.Second: nil, 31 * time.Second: ErrHangs} {
		synctest.Test(t, func(t *testing.T) {
			g := For(t.TempDir())
			for range Limit {
				g.Await()
				time.AfterFunc(stall, g.Leave)
			}
			time.Sleep(4 * time.Second)
			if !Hanging()[g.path] {
				t.Error("the hang is not reported after 4s")
			}
			err := g.Enter(t.Context())
			if err != want {
				t.Errorf("a stall of %v: got %v, want %v", stall, err, want)
			}
			if err == nil {
				g.Leave()
			}
			time.Sleep(stall)
		})
	}
}

func TestStuckOperationsBelowTheLimitLeaveTheDirectoryOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, answer := For(t.TempDir()), make(chan int)
		defer close(answer)
		if _, err := Do(g, func() int { return <-answer }); err != ErrHangs {
			t.Errorf("got %v", err)
		}
		for range Limit - 2 {
			g.Await()
			defer g.Leave()
		}
		time.Sleep(time.Minute)
		if err := g.Enter(t.Context()); err != nil {
			t.Fatal(err)
		}
		g.Leave()
	})
}

func TestOperationsDoNotAllocate(t *testing.T) {
	g := For(t.TempDir())
	n := testing.AllocsPerRun(100, func() {
		g.Await()
		g.Leave()
	})
	if n > 0 {
		t.Errorf("got %v allocations", n)
	}
}
