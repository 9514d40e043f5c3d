package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/kv"
)

// handlerTransport gives each request to a handler, without a connection.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r.WithContext(context.Background()))
	return w.Result(), nil
}

func clientOf(h http.Handler) *Client {
	return &Client{http: &http.Client{Transport: handlerTransport{h}}}
}

func TestCallsOverHTTP(t *testing.T) {
	withRig(t, "Permit sees writes and trials, with the caller's time limit", func(t *testing.T, g *rig) {
		r := g.leader(func(o *Options) {
			o.Permit = func(ctx context.Context, txn kv.Txn) error {
				deadline, _ := ctx.Deadline()
				return fmt.Errorf("%s within %v", txn.ID, time.Until(deadline))
			}
		})
		client, to := clientOf(r.Handler(nil)), Leader{"a", r.Term()}
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		same[error](t, "write", errOf(client.Propose(ctx, to, txnOf("x", "1"))), &RefusedError{"x within 7s"})
		same[error](t, "trial", errOf(client.DryRun(t.Context(), to, txnOf("y", "1"))), &RefusedError{"y within 10m0s"})
		rev, err := client.Read(ctx, to)
		same(t, "read", []any{rev, err}, []any{r.LocalView().Rev(), nil})
		same(t, "invalid address", errors.As(errOf(client.Read(ctx, Leader{Address: "a b"})), new(*UnreachableError)), true)
	})
	for status, want := range map[int]error{
		http.StatusBadRequest:            &RefusedError{"400 Bad Request: no"},
		http.StatusRequestEntityTooLarge: &RefusedError{"413 Request Entity Too Large: no"},
		http.StatusBadGateway:            errors.New("leader a: 502 Bad Gateway: no"),
		http.StatusOK:                    errors.New("leader a: the answer " + unknownForm),
	} {
		client := clientOf(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			same(t, "type", r.Header.Get("Content-Type"), "application/octet-stream")
			http.Error(w, "no", status)
		}))
		err := errOf(client.Propose(t.Context(), Leader{Address: "a"}, txnOf("x", "1")))
		wantText(t, err, want.Error())
		same(t, "unknown", errors.As(err, new(*UnknownError)), status == http.StatusOK || status == http.StatusBadGateway)
	}
}

func TestAnswersHaveALimit(t *testing.T) {
	client := &Client{http: &http.Client{Transport: endlessAnswer{}}}
	wantText(t, errOf(client.Read(t.Context(), Leader{Address: "a"})), "more than 67108864 bytes")
}

type endlessAnswer struct{}

func (endlessAnswer) Read(b []byte) (int, error) { return len(b), nil }

func (e endlessAnswer) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(e)}, nil
}

func TestResultsAreSentWhole(t *testing.T) {
	result := kv.Result{Succeeded: true, Rev: kv.Rev{Epoch: 1, Rev: 2}, Deleted: 3, Changed: []kv.Key{"a", "b"}}
	w := httptest.NewRecorder()
	handler := serve(false, nil, func(context.Context, call) ([]byte, error) { return encodeResult(result), nil })
	handler(w, httptest.NewRequest(http.MethodPost, pathRead, bytes.NewReader(call{}.encode(false))))
	got, err := decodeAnswer(w.Body.Bytes(), nil)
	same(t, "answer", []any{got.result, err, w.Header().Get("Content-Type")}, []any{result, nil, "application/octet-stream"})
}

func TestMalformedAnswersAreRejected(t *testing.T) {
	for _, answer := range [][]byte{{wireVersion, 99}, {wireVersion, answerError, 99}, append([]byte{2}, encodeRev(kv.Rev{})[1:]...)} {
		wantText(t, errOf(decodeAnswer(answer, nil)), unknownForm)
	}
	got, err := decodeAnswer(encodeError(io.EOF, colourCodec{}), colourCodec{})
	same(t, "an error that the codec does not know", []error{got.err, err}, []error{&RefusedError{"EOF"}, nil})
}

func TestSearchForTheLeader(t *testing.T) {
	hint := func(address string, term uint64) error { return &NotLeaderError{Leader{address, term}} }
	for _, row := range []struct {
		name      string
		responses []error
		want      string // the nodes that were asked; a dash is a pause
	}{
		{"a hint is followed at once", []error{hint("b", 2)}, "ab"},
		{"a hint of an older term is not", []error{hint("b", 1)}, "aa"},
		{"two nodes name each other", []error{hint("b", 2), hint("a", 2), hint("b", 2)}, "ab-ab"},
		{"a node names itself", []error{hint("a", 2)}, "a-a"},
		{"a node knows no leader", []error{hint("", 3)}, "a-a"},
		{"a hint is used once", []error{hint("b", 2), &UnreachableError{}}, "ab-a"},
		{"nothing was done", []error{&StoppedError{}, &notDoneError{}, ErrNoLeader}, "a-a-a-a"},
	} {
		withRig(t, row.name, func(t *testing.T, _ *rig) {
			r := route{leader: func() (Leader, bool, <-chan struct{}) { return Leader{"a", 2}, false, nil }}
			var asked strings.Builder
			last, responses := time.Now(), append(row.responses, nil)
			must(t, r.follow(t.Context(), steps{there: func(_ context.Context, to Leader) error {
				if time.Since(last) > 0 {
					asked.WriteString("-")
				}
				last = time.Now()
				asked.WriteString(to.Address)
				err := responses[0]
				responses = responses[1:]
				return err
			}}))
			same(t, "asked", asked.String(), row.want)
		})
	}
	withRig(t, "limits", func(t *testing.T, _ *rig) {
		changed := make(chan struct{})
		close(changed)
		var voters []string
		r := route{
			leader: func() (Leader, bool, <-chan struct{}) { return Leader{Address: "a"}, false, nil },
			voters: func() (all, unreachable []string) { return voters, voters }, timeout: time.Second,
		}
		f := &search{route: r, began: time.Now()}
		f.wait.Least = time.Hour
		f.wait.Most = time.Hour
		ctx, cancel := context.WithTimeout(t.Context(), time.Second+50*time.Millisecond)
		defer cancel()
		elapse(time.Second)
		wantIs(t, "50 ms left, and no known voters", f.pause(ctx, changed), nil)
		voters = []string{"a"}
		wantIs(t, "out of patience", f.pause(ctx, changed), ErrNoQuorum)
		elapse(1)
		wantIs(t, "less than 50 ms left", f.pause(ctx, changed), context.DeadlineExceeded)
		began := time.Now()
		wantText(t, attempt(t.Context(), changed, Leader{Address: "a"}, func(ctx context.Context, _ Leader) error {
			<-ctx.Done()
			return context.Cause(ctx)
		}), "a may no longer lead")
		same(t, "time for an attempt after a change", time.Since(began), 50*time.Millisecond)
		elapse(time.Second)
		for response, want := range map[error]error{
			nil: nil, errInjected: errInjected,
			context.DeadlineExceeded: &UnavailableError{Leader: "a", Voters: voters, Unreachable: voters, Err: context.DeadlineExceeded},
		} {
			same(t, "a response at the deadline", r.follow(ctx, steps{there: func(context.Context, Leader) error { return response }}), want)
		}
		err := r.follow(ctx, steps{there: func(context.Context, Leader) error { return &UnknownError{Err: errInjected} }})
		wantIs(t, "a read has no unknown outcome", err, ErrNoQuorum)
		wantIs(t, "the last failure", err, errInjected)
		wantIs(t, "without a Remote", errOf(requests{route: r}.dryRun(ctx, kv.Txn{}, nil)), ErrNoQuorum)
	})
}
