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

func TestOneStuckOperationLeavesTheDirectoryOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, answer := For(t.TempDir()), make(chan int)
		defer close(answer)
		if _, err := Do(g, func() int { return <-answer }); err != ErrHangs {
			t.Errorf("got %v", err)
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
