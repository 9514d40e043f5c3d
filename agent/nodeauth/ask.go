package nodeauth

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
)

// AskToJoin sends a join request over a connection with gv-join/1 or gv-peer/1, and closes the connection. The
// error is a *Refusal if the other node refused.
func AskToJoin(ctx context.Context, conn net.Conn, request *JoinRequest) (*JoinResponse, error) {
	answer := new(JoinResponse)
	if err := askJSON(ctx, conn, JoinPath, request, answer); err != nil {
		return nil, err
	}
	return answer, nil
}

// AskToRenew sends a certificate request to a voter over a connection with gv-peer/1, and closes the connection.
func AskToRenew(ctx context.Context, conn net.Conn, request []byte) (certificate []byte, err error) {
	return ask(ctx, conn, RenewPath, request)
}

// ErrNotServed is returned for a call whose path the other node does not serve.
var ErrNotServed = errors.New("status 404")

// AskUnverified makes a call with gv-join/1 over a new connection to any node, and closes the connection. The peer is not
// authenticated, so the question must contain no secret, and the caller must verify the answer.
func AskUnverified(ctx context.Context, conn net.Conn, insecure bool, path string, request, answer any) error {
	defer conn.Close()
	if !insecure {
		secured := tls.Client(conn, &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{ProtocolJoin}, InsecureSkipVerify: true})
		return askJSON(ctx, secured, path, request, answer)
	}
	if _, err := plainHello(ctx, conn, ProtocolJoin, Peer{}); err != nil {
		return err
	}
	return askJSON(ctx, conn, path, request, answer)
}

func askJSON(ctx context.Context, conn net.Conn, path string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	data, err := ask(ctx, conn, path, body)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, answer); err != nil {
		return fmt.Errorf("%s: answer: %w", path, err)
	}
	return nil
}

// ask makes a single HTTP call over conn. Since the connection is not reused, the authenticated peer can't be
// confused with another one.
func ask(ctx context.Context, conn net.Conn, path string, body []byte) ([]byte, error) {
	stop := bind(ctx, conn)
	data, err := call(conn, path, body)
	if late := stop(); late != nil && err != nil {
		err = late
	}
	conn.Close() // the response is complete or useless
	return data, err
}

func call(conn net.Conn, path string, body []byte) ([]byte, error) {
	request, err := http.NewRequest(http.MethodPost, "http://cluster"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Close = true
	request.Header.Set("Content-Type", "application/json")
	if err := request.Write(conn); err != nil {
		return nil, err
	}
	return readAnswer(conn, request)
}

// readAnswer reads a response of at most maxJoinAnswer bytes, including the head.
func readAnswer(from io.Reader, request *http.Request) ([]byte, error) {
	bounded := &io.LimitedReader{R: from, N: maxJoinAnswer}
	response, err := http.ReadResponse(bufio.NewReader(bounded), request)
	if err != nil {
		return nil, tooLong(err, bounded)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, tooLong(err, bounded)
	}
	if response.StatusCode == http.StatusOK {
		return data, nil
	}
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%s: %w", request.URL.Path, ErrNotServed)
	}
	refusal := new(Refusal)
	if err := json.Unmarshal(data, refusal); err != nil || refusal.Reason == "" {
		return nil, fmt.Errorf("%s: status %d", request.URL.Path, response.StatusCode)
	}
	refusal.Message = oneLine(refusal.Message, 1000)
	return nil, refusal
}

func tooLong(err error, read *io.LimitedReader) error {
	if read.N <= 0 {
		return fmt.Errorf("the answer has more than %d bytes", maxJoinAnswer)
	}
	return err
}
