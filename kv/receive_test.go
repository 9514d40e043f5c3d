package kv

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

// Receive restores the snapshot of another node, unless RestoreLocal is called in the meantime.
func TestReceive(t *testing.T) {
	from := openStore(t, Options{})
	put(t, from, "a", []byte("1"))
	var sent bytes.Buffer
	if _, err := from.Snapshot().WriteTo(&sent); err != nil {
		t.Fatal(err)
	}
	to := openStore(t, Options{})
	restored := func(s *Snapshot) error { return to.Restore(s) }
	half := func() io.Reader { return bytes.NewReader(sent.Bytes()[:sent.Len()/2]) }
	done := make(chan struct{})
	defer close(done)
	rest := readerFunc(func([]byte) (int, error) {
		began := make(chan struct{})
		go func() {
			_ = to.RestoreLocal(func() error {
				close(began)
				<-done
				return nil
			})
		}()
		<-began
		return 0, nil
	})
	if err := to.Receive(bytes.NewReader(sent.Bytes()), restored); err != nil || to.View().Head() != from.View().Head() {
		t.Errorf("without another restore: got %v, and the store is at %s", err, to.View().Rev())
	}
	if err := to.Receive(io.MultiReader(half(), rest), restored); !errors.Is(err, ErrRestoring) {
		t.Errorf("with another restore meanwhile: %v; want ErrRestoring", err)
	}
}

// While a large snapshot is written to the disk, its pull looks stalled, and the node starts another one.
func TestReceiveReadsNothingDuringARestore(t *testing.T) {
	s := openStore(t, Options{})
	var sent bytes.Buffer
	if _, err := s.Snapshot().WriteTo(&sent); err != nil {
		t.Fatal(err)
	}
	second := bytes.NewReader(sent.Bytes())
	err := s.Receive(&sent, func(*Snapshot) error { return s.Receive(second, s.Restore) })
	if read := second.Size() - int64(second.Len()); !errors.Is(err, ErrRestoring) || read > 0 {
		t.Errorf("got %v after %d bytes, want ErrRestoring at once", err, read)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
