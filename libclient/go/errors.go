// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"context"
	"fmt"
)

// An Error is any error of this package. Compare it with errors.Is. If a context has ended the
// call, the error also matches context.Canceled or context.DeadlineExceeded.
type Error struct {
	Code    string // One of the cell's error words, or the code of a variable below.
	Message string
	data    errorData
	cause   error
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
)

const codeExpired = "session_expired"

func (e *Error) Error() string { return e.Message }

// Unwrap returns the error that has ended the call, if that is a different one.
func (e *Error) Unwrap() error { return e.cause }

// Is compares the codes.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && (other.Code == e.Code || other == ErrLocked && e.Code == "lock_delay")
}

func kind(code, message string) *Error { return &Error{Code: code, Message: message} }

func newError(like *Error, format string, arguments ...any) *Error {
	return kind(like.Code, fmt.Sprintf(format, arguments...))
}

// retryable is the error of an attempt that had no effect, and is worth repeating.
func retryable(message string) *Error {
	return &Error{Code: ErrUnavailable.Code, Message: message, data: errorData{Retry: "same"}}
}

func interrupted(ctx context.Context, trouble string) *Error {
	err := newError(ErrUnavailable, "%v: %s", ctx.Err(), trouble)
	err.cause = ctx.Err()
	return err
}
