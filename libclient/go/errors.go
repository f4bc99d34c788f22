// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"fmt"
)

// An Error is any error of this package. Compare it with errors.Is. If a context has ended the
// call, the error also matches context.Canceled or context.DeadlineExceeded.
//
// Test for ErrUnavailable last: it also matches a wait for a busy lock that has reached its
// deadline, and a call under the context of a released lock.
type Error struct {
	Code    string // One of the cell's error words, or the code of a variable below.
	Message string
	data    errorData
	cause   error
	also    *Error // A second error that this one matches.
}

// The errors that programs usually handle.
var (
	ErrUnavailable    = kind("unavailable", "the call was given up, and had no effect")
	ErrUnknownOutcome = kind("unknown_outcome", "the write may or may not take effect")
	ErrLockLost       = kind("lock_lost", "the lock has ended without a release")
	ErrLocked         = kind("locked", "the lock is held, awaited or in a lock-delay")
	ErrNotHeld        = kind("not_held", "the lock is no longer held")
	ErrNoNode         = kind("no_node", "the file or directory is missing")
	ErrExists         = kind("exists", "the file exists")
	ErrConflict       = kind("conflict", "the generation or the number of places is different")
	ErrDenied         = kind("denied", "the client lacks a right, or TLS has failed")
	ErrInvalid        = kind("invalid_params", "an argument or a setting is wrong")
	ErrClosed         = kind("closed", "the client is closed")

	ErrRegistrationLost = kind("registration_lost", "the file was replaced or deleted")
)

const codeExpired = "session_expired"

func (e *Error) Error() string { return e.Message }

// Unwrap returns the error that has ended the call, if that is a different one.
func (e *Error) Unwrap() error { return e.cause }

// Is compares the codes.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && (other.Code == e.Code || other == ErrLocked && e.Code == "lock_delay" ||
		e.also != nil && e.also.Is(other))
}

func kind(code, message string) *Error { return &Error{Code: code, Message: message} }

func newError(like *Error, format string, arguments ...any) *Error {
	return kind(like.Code, fmt.Sprintf(format, arguments...))
}

// newRefusal adds the name of a request to the cell's error.
func newRefusal(name string, err *Error) *Error {
	if err.data.Code == "" || name == "" {
		return err
	}
	return &Error{Code: err.Code, Message: fmt.Sprintf("%q: %v", name, err), data: err.data}
}

// retryable is the error of an attempt that had no effect, and is worth repeating.
func retryable(message string) *Error {
	return &Error{Code: ErrUnavailable.Code, Message: message, data: errorData{Retry: "same"}}
}

// interrupted explains the end of a context, which may be derived from that of a lock.
func interrupted(ctx context.Context, trouble string) *Error {
	err := newError(ErrUnavailable, "%v: %s", ctx.Err(), trouble)
	if l, ok := ctx.Value(lockKey{}).(*Lock); ok {
		if ended, _ := l.Err().(*Error); ended == ErrNotHeld {
			err = newError(ErrNotHeld, "%v: the lock %s was released", ctx.Err(), l.name)
			err.also = ErrUnavailable
		} else if ended != nil {
			err = newError(ended, "%v", ended)
		}
	}
	err.cause = ctx.Err()
	return err
}
