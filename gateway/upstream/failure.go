package upstream

import (
	"errors"
	"fmt"
	"io"
	"syscall"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/tunnel"
)

func failNoDestination(x *exchange.Exchange, cluster string, l *destinationSet) {
	if l.noneUsable {
		failure.Unavailable(x, errcode.NoHealthyDestination, fmt.Sprintf("Cluster %s has no healthy destination.", cluster))
	} else {
		failure.Unavailable(x, errcode.NoDestination, fmt.Sprintf("Cluster %s has no destination.", cluster))
	}
}

// failAttempt responds to a request whose attempts failed. All upstream errors are mapped to a status here.
// Addresses appear only in the log.
func failAttempt(x *exchange.Exchange, err error) {
	switch phase := failure.PhaseOf(err); {
	case phase == exchange.PhaseAborted: // the caller responds
		x.Response.Status = 0
	case phase == exchange.PhaseClientGone, phase == exchange.PhaseRequestBody && uploadAborted(err):
		x.Response.Status, x.Reason = 0, errcode.ClientGone.Name
	case errors.Is(err, errDeadline):
		failDeadline(x)
	case phase == exchange.PhaseRequestBody && tooLarge(err) != nil:
		limit.FailBody(x, tooLarge(err).Most)
	case phase == exchange.PhaseRequestBody && errors.Is(err, exchange.ErrTimeout):
		x.Fail(errcode.RequestTimeout.Problem("The request's body did not arrive in time."))
	case phase == exchange.PhaseRequestBody:
		x.Fail(errcode.BadRequestBody.Problem("The request's body is malformed."))
	case phase == exchange.PhaseTimeout:
		x.Fail(errcode.Timeout.Problem("The service did not answer in time."))
	case phase == exchange.PhaseConnect && errors.Is(err, exchange.ErrTimeout):
		x.Fail(errcode.ConnectTimeout.Problem("The service could not be reached in time."))
	case phase == exchange.PhaseConnect && errors.Is(err, tunnel.ErrDisconnected):
		failure.Unavailable(x, errcode.TunnelDisconnected, "The service has lost its tunnel and has not connected again.")
	case isOwnShortage(err):
		failure.Unavailable(x, errcode.NoHealthyDestination, "The gateway has no resources for another connection to the service.")
	case phase == exchange.PhaseConnect:
		failure.Unavailable(x, errcode.NoHealthyDestination, "The service could not be reached.")
	default:
		failure.BadResponse(x, err)
	}
	x.Cause = causeOf(err)
}

// causeOf returns the error of an attempt without its destination, which the log names anyway.
func causeOf(err error) error {
	if why := failure.Refusal(err); why != nil {
		return fmt.Errorf("%s: %w", why.Reason(), why)
	}
	attempt, is := errors.AsType[*exchange.AttemptError](err)
	switch {
	case !is:
		return err
	case attempt.Phase == exchange.PhaseTimeout:
		return fmt.Errorf("waiting for the response: %w", attempt.Err)
	}
	return attempt.Err
}

// tooLarge returns the *limit.BodyError in err, or nil if the body did not exceed its route's limit.
func tooLarge(err error) *limit.BodyError {
	reason, _ := errors.AsType[*limit.BodyError](err)
	return reason
}

// noDestinationReached reports whether no destination received a byte of the request.
func noDestinationReached(err error) bool {
	return err != nil && (nothingSent(err) || failure.PhaseOf(err) == exchange.PhaseConnect)
}

// uploadAborted reports whether the client left while it was sending the request's body.
func uploadAborted(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// FailUpload responds to a request whose body could not be read.
func FailUpload(x *exchange.Exchange, err error) {
	failAttempt(x, &exchange.AttemptError{Phase: exchange.PhaseRequestBody, Err: err})
}
