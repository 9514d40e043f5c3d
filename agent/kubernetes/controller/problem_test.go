package controller

import (
	"errors"
	"testing"
	"time"

	"grapevine/internal/base/clock"
)

func TestProblemWithWrongDateLasts(t *testing.T) {
	f, ahead := newFixture(t), time.Now().Add(100*24*time.Hour)
	f.o.Clock = clock.New(func() time.Time { return ahead })
	own, err := f.o.Store.Own(f.o.Node)
	if err != nil {
		t.Fatal(err)
	}
	c := &Controller{o: f.o, own: own}
	c.report(false, errors.New("refused"))
	for now, want := range map[time.Time]bool{ahead: false, time.Now(): true} {
		if _, lasting := Problem(f.o.Store.View(), now); lasting != want {
			t.Errorf("at %s: got lasting %t, want %t", now, lasting, want)
		}
	}
}
